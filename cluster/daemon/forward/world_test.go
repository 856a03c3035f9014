package forward

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/inplace"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

const (
	deviceSize = 8 << 20
	timeout    = 20 * time.Second
	delay      = time.Second // of an obstacle
)

var nodes = []string{"a", "b", "c"}

// obstacle delays the first goroutine that reaches it after a test has set it.
type obstacle struct{ atomic.Bool }

func (o *obstacle) pass() {
	if o.Swap(false) {
		time.Sleep(delay)
	}
}

// record is a write, or the start of a log.
type record struct {
	end    Point
	writer uint64
	ops    []nbd.Op
}

// engine is a Primary whose history is a list of records.
type engine struct {
	*nbd.Memory
	epoch int64
	disk  *obstacle

	mu      sync.Mutex
	records []record
	flushed atomic.Int64 // number of records at the last Sync
}

func (e *engine) HoldBack(*nbd.Op) time.Duration { return 0 }
func (e *engine) Layout() volume.Layout          { return volume.Plain(deviceSize) }
func (e *engine) Trims(string) bool              { return false }
func (e *engine) MinBlock() uint32               { return 512 }
func (e *engine) End() Point                     { return e.last().end }
func (e *engine) length() int                    { return len(e.list()) }

func (e *engine) list() []record {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.records
}

func (e *engine) last() record {
	list := e.list()
	return list[len(list)-1]
}

// TryReadAt refuses at times, so that both paths of a read are used.
func (e *engine) TryReadAt(p []byte, off int64) (bool, error) {
	if e.length()%2 == 0 {
		return false, nil
	}
	return true, e.ReadAt(p, off)
}

func (e *engine) Submit(ops []nbd.Op) error {
	e.disk.pass()
	e.mu.Lock()
	defer e.mu.Unlock()
	r := e.records[len(e.records)-1]
	r.end.Offset, r.ops = r.end.Offset+1, slices.Clone(ops)
	for i := range ops {
		r.ops[i].Data = slices.Clone(ops[i].Data)
	}
	e.records = append(e.records, r)
	return e.Memory.Submit(ops)
}

func (e *engine) Sync(done func(error)) {
	e.flushed.Store(int64(e.length()))
	done(nil)
}

func (e *engine) History() (ends []Point, epoch int64) {
	for _, r := range slices.Backward(e.list()) {
		if n := len(ends); n == 0 || (n < MaxHistory && ends[n-1].Log != r.end.Log) {
			ends = append(ends, r.end)
		}
	}
	return ends, e.epoch
}

// world is three nodes in fake time. The goroutine of the test does the work of their workers.
type world struct {
	t       *testing.T
	dir     string
	gates   map[string]*WriterLock
	orders  map[string]schema.Attachment
	clients []*Client
	primary string
	engine  *engine
	ids     uint64 // the last identity of a log or an attachment
	wake    chan struct{}

	request, disk, reply obstacle
	losesLarge           atomic.Bool // a connection breaks at its first large frame

	mu    sync.Mutex
	conns []net.Conn
}

// inWorld runs a test in a world whose primary is a.
func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, dir: t.TempDir(), gates: map[string]*WriterLock{}, orders: map[string]schema.Attachment{}, primary: "a",
			engine: &engine{records: []record{{end: Point{1, 1, 0}}}}, ids: 1, wake: make(chan struct{}, 1)}
		for _, node := range nodes {
			w.gates[node] = NewWriterLock(node, timeout, func() { wait.TrySend(w.wake) })
		}
		defer func() {
			for _, c := range w.clients {
				c.Close()
			}
			w.writerLock().Close()
			time.Sleep(Silence) // delayed goroutines end
		}()
		w.promote("a", 1, 0)
		test(w)
	})
}

func (w *world) writerLock() *WriterLock { return w.gates[w.primary] }

// want ends the test unless err is target, which can be nil.
func (w *world) want(err, target error) {
	w.t.Helper()
	if !errors.Is(err, target) {
		w.t.Fatalf("got %v, want %v", err, target)
	}
}

// promote makes a node primary with the first keep records. It steers no client.
func (w *world) promote(node string, keep int, epoch int64) {
	w.writerLock().Close()
	e := &engine{Memory: nbd.NewMemory(deviceSize), epoch: epoch, disk: &w.disk, records: slices.Clone(w.engine.list()[:keep])}
	for _, r := range e.records {
		w.want(e.Memory.Submit(r.ops), nil)
	}
	w.primary, w.engine = node, e
	w.beginLog(e.last().writer)
	w.writerLock().Open(e)
}

func (w *world) beginLog(writer uint64) {
	w.ids++
	e := w.engine
	start := record{end: Point{w.ids, e.End().Seq + 1, 0}, writer: writer}
	e.mu.Lock()
	e.records = append(e.records, start)
	e.mu.Unlock()
	w.writerLock().SetWriter(writer)
}

// open requests an attachment and starts its client.
func (w *world) open(node string, migrate bool) *Client {
	w.ids++
	w.orders[node] = schema.Attachment{ID: w.ids, Migrate: migrate}
	w.publishOrders()
	return w.start(node, w.ids)
}

func (w *world) close(c *Client) {
	c.Close()
	delete(w.orders, nodeOf(c))
	w.publishOrders()
}

func nodeOf(c *Client) string { return c.cfg.WriterLock.node }

func (w *world) publishOrders() {
	for _, g := range w.gates {
		g.SetAttachments(maps.Clone(w.orders), true)
	}
	wait.TrySend(w.wake)
}

func (w *world) restart(c *Client) *Client {
	c.Close()
	return w.start(nodeOf(c), c.cfg.Attachment)
}

func (w *world) start(node string, attachment uint64) *Client {
	connect := func(ctx context.Context, to string, use func(io.ReadWriteCloser) error) error {
		near, far := net.Pipe()
		defer context.AfterFunc(ctx, func() { near.Close() })()
		w.mu.Lock()
		w.conns = append(w.conns, near)
		w.mu.Unlock()
		go w.gates[to].Serve(node, farEnd{far, w})
		return use(near)
	}
	c, err := NewClient(Config{Attachment: attachment, WriterLock: w.gates[node], FS: vfs.OS, Path: filepath.Join(w.dir, node),
		Connect: connect, Timeout: timeout, Wake: func() {}})
	w.want(err, nil)
	w.clients = append(w.clients, c)
	c.Steer(w.primary)
	return c
}

// farEnd is a connection on the primary. It delivers a delayed request also after a cut, and its writes notice none.
type farEnd struct {
	net.Conn
	w *world
}

func (c farEnd) Read(p []byte) (int, error) {
	defer c.w.request.pass()
	n, err := c.Conn.Read(p)
	if n >= 4096 && c.w.losesLarge.Load() {
		time.Sleep(delay)
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

func (c farEnd) Write(p []byte) (int, error) {
	c.w.reply.pass()
	c.Conn.Write(p)
	return len(p), nil
}

func (w *world) cut() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		c.Close()
	}
	w.conns = nil
}

// begin lets a request run until it ends or waits.
func begin(request func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- request() }()
	synctest.Wait()
	return result
}

// await returns the result of a request, and grants the right to write meanwhile.
func (w *world) await(result <-chan error) error {
	defer synctest.Wait()
	for limit := time.After(2 * timeout); ; {
		select {
		case err := <-result:
			return err
		case <-limit:
			w.t.Fatal("a request hangs")
		case <-w.wake:
			if writer, due := w.writerLock().NextWriter(); due {
				resume, err := w.writerLock().Pause(w.t.Context())
				w.want(err, nil)
				w.beginLog(writer)
				resume()
			}
		}
	}
}

// idle lets all delays and retries end.
func (w *world) idle() {
	w.await(begin(func() error { return wait.Sleep(context.Background(), delay+maxRetry) }))
}

func writeOp(off int64, data ...byte) nbd.Op {
	return nbd.Op{Off: off, Len: int64(len(data)), Data: data}
}

func beginSubmit(to device.Space, ops ...nbd.Op) <-chan error {
	return begin(func() error { return to.Submit(ops) })
}

func (w *world) submit(to device.Space, ops ...nbd.Op) error { return w.await(beginSubmit(to, ops...)) }

func (w *world) flush(to device.Space) error {
	result := make(chan error, 1)
	to.Sync(func(err error) { result <- err })
	return w.await(result)
}

// read returns the error of a read at the start of the device. It ends the test if the read gives other data.
func (w *world) read(from device.Space, want ...byte) error {
	w.t.Helper()
	got := bytes.Repeat([]byte{0xff}, len(want))
	err := w.await(begin(func() error { return from.ReadAt(got, 0) }))
	if err == nil && !bytes.Equal(got, want) {
		w.t.Fatalf("read %.16x, want %.16x", got, want)
	}
	return err
}

func (*engine) Locate(int64, int64) (inplace.Place, bool) { return inplace.Place{}, false }
