package nbd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// When a client dies, whatever it was doing, the open count drops within openLimit, a partly received request changes
// nothing, and nothing leaks (TestMain).
func TestClientDies(t *testing.T) {
	write := func(off uint64, n uint32) []byte { return nbdclient.RequestHeader(nbdproto.CmdWrite, 0, 1, off, n) }
	for _, tc := range []struct {
		name string
		send []byte
	}{
		{"idle", nil},
		{"half header", write(0, 4096)[:13]},
		{"header without payload", write(0, 4096)},
		{"half payload", append(write(0, 4096), make([]byte, 2000)...)},
		{"half large payload", append(write(0, 2<<20), make([]byte, 1<<20)...)},
		{"half payload of a refused write", append(write(1<<40, 2<<20), make([]byte, 1<<20)...)},
		{"garbage", []byte("garbage garbage garbage garbage")},
		{"reads whose replies are not read", bytesOf(200, nbdclient.RequestHeader(nbdproto.CmdRead, 0, 1, 0, 1<<20))},
	} {
		for _, network := range []string{"unix", "tcp"} {
			t.Run(tc.name+"/"+network, func(t *testing.T) {
				ts, m := memServer(t, 8<<20)
				addr := ts.sock
				if network == "tcp" {
					l, err := net.Listen("tcp", "127.0.0.1:0")
					check(t, err)
					addr = l.Addr().String()
					ts.listen(func() error { return ts.Serve(l) })
				}
				r, err := nbdclient.DialRaw(testContext(t), network, addr)
				check(t, err)
				_, err = r.Go("disk", false)
				check(t, err)
				check(t, r.Send(tc.send))
				if n := ts.OpenCount("disk"); n != 1 && tc.name != "garbage" {
					t.Errorf("open count %d, want 1", n)
				}
				start := time.Now()
				r.Close()
				ts.waitOpen("disk", 0)
				if d := time.Since(start); d > testutil.Extended(openLimit) {
					t.Errorf("the export was open for %v after the client had died", d)
				}
				if ts.InFlight("disk") != 0 || m.Pages() != 0 {
					t.Errorf("%d requests in flight, %d pages written; want 0, 0", ts.InFlight("disk"), m.Pages())
				}
			})
		}
	}
}

// openLimit is the longest time for which a dead client may count as open. The server promises one second; the rest is
// for busy test machines.
const openLimit = 5 * time.Second

func bytesOf(n int, p []byte) []byte {
	var b []byte
	for range n {
		b = append(b, p...)
	}
	return b
}

// If a client dies while the backend works on its requests, the export counts as open until they are done.
func TestClientDiesWithRequestsInFlight(t *testing.T) {
	h := &hookBackend{Memory: NewMemory(1 << 20)}
	gate := make(chan struct{})
	var started atomic.Int32
	syncs := make(chan func(error), 1)
	h.try = func([]byte, int64) (bool, error) { return false, nil }
	h.read = func(p []byte, off int64) error { started.Add(1); <-gate; return nil }
	h.sync = func(done func(error)) { syncs <- done }
	ts := startServer(t, Config{}, Export{Name: "disk", Backend: h})
	r := ts.rawGo("disk", false)
	check(t, r.Send(append(nbdclient.RequestHeader(nbdproto.CmdWrite, nbdproto.CmdFlagFUA, 1, 0, 4), "aaaa"...), nbdclient.RequestHeader(nbdproto.CmdRead, 0, 2, 0, 4096)))
	done := <-syncs
	testutil.WaitFor(t, timeout, "the read to start", func() bool { return started.Load() == 1 })
	r.Close()
	testutil.WaitFor(t, timeout, "the server to notice", func() bool { return ts.InFlight("disk") == 2 })
	if n := ts.OpenCount("disk"); n != 1 {
		t.Errorf("open count %d while the backend works", n)
	}
	close(gate)
	if n := ts.OpenCount("disk"); n != 1 {
		t.Errorf("open count %d while the backend syncs", n)
	}
	done(nil)
	ts.waitOpen("disk", 0)
}

// A thousand connections that end in different ways leak nothing.
func TestThousandConnects(t *testing.T) {
	ts, _ := memServer(t, 1<<20)
	const workers, each = 4, 250
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for i := range each {
				if err := connectOnce(ts.sock, (w+i)%5); err != nil {
					t.Errorf("connect %d: %v", i, err)
					return
				}
			}
		})
	}
	wg.Wait()
	ts.waitOpen("disk", 0)
	testutil.WaitFor(t, timeout, "all connections to end", func() bool { ts.mu.Lock(); defer ts.mu.Unlock(); return len(ts.conns) == 0 })
	if n := runtime.NumGoroutine(); n > 30 {
		t.Errorf("%d goroutines are left, want at most 30", n)
	}
	fds, err := os.ReadDir("/proc/self/fd")
	check(t, err)
	if len(fds) > 60 {
		t.Errorf("%d files are open, want at most 60", len(fds))
	}
}

func connectOnce(sock string, how int) error {
	ctx := context.Background()
	if how == 0 {
		c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: sock})
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Write(ctx, make([]byte, 512), 0)
	}
	r, err := nbdclient.DialRaw(ctx, "unix", sock)
	if err != nil || how == 1 {
		if err == nil {
			r.Close()
		}
		return err
	}
	defer r.Close()
	if how == 2 {
		return r.Send([]byte{0, 0, 0, 3, 'I', 'H'})
	}
	if _, err := r.Go("disk", true); err != nil {
		return err
	}
	if how == 3 {
		return r.Send(nbdclient.RequestHeader(nbdproto.CmdRead, 0, 1, 0, 4096))
	}
	return r.Send(nbdclient.RequestHeader(nbdproto.CmdDisc, 0, 1, 0, 0))
}

// A client that sends requests and never reads replies does not block other clients, the sync callback of the backend,
// or a worker. The memory that the server holds for it is limited.
func TestSlowClient(t *testing.T) {
	h := &hookBackend{Memory: NewMemory(4 << 20)}
	var reading atomic.Int64
	h.try = func(p []byte, off int64) (bool, error) {
		if off != 0 {
			return h.Memory.TryReadAt(p, off)
		}
		return false, nil
	}
	h.read = func(p []byte, off int64) error {
		if n := reading.Add(1); n > 2 {
			t.Errorf("%d concurrent reads, the limit is 2 workers", n)
		}
		defer reading.Add(-1)
		return h.Memory.ReadAt(p, off)
	}
	h.sync = func(done func(error)) { go done(nil) }
	cfg := Config{MaxInFlight: 200, MaxInFlightBytes: 4 << 20, ReadWorkers: 2}
	ts := startServer(t, cfg, Export{Name: "disk", Backend: h})
	ctx := testContext(t)
	var slow []*nbdclient.Raw
	for i := range 3 {
		r := ts.rawGo("disk", false)
		slow = append(slow, r)
		r.Conn.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
		one := append(nbdclient.RequestHeader(nbdproto.CmdRead, 0, 1, uint64(i)*512, 1<<20),
			append(nbdclient.RequestHeader(nbdproto.CmdWrite, nbdproto.CmdFlagFUA, 2, 0, 4), "fua!"...)...)
		for {
			if err := r.Send(bytesOf(100, one)); err != nil {
				break // the server stops reading requests: back-pressure
			}
		}
	}
	ts.mu.Lock()
	for c := range ts.exports["disk"].conns {
		c.out.mu.Lock()
		if c.out.waiting > cfg.MaxInFlight || c.out.heldBytes > cfg.MaxInFlightBytes+3<<20 {
			t.Errorf("%d requests and %d bytes are held for a slow client", c.out.waiting, c.out.heldBytes)
		}
		c.out.mu.Unlock()
	}
	ts.mu.Unlock()
	c := ts.dial(nbdclient.Options{Export: "disk"})
	for i := range 50 { // the slow clients never read, so a client that had to wait for them would fail
		check(t, c.Write(ctx, make([]byte, 4096), 4096, nbdclient.FUA))
		check(t, c.Read(ctx, make([]byte, 4096), int64(i%2)*4096)) // read by a worker or inline
	}
	// When one of the slow clients begins to read, it gets all its replies.
	r := slow[0]
	r.Conn.SetDeadline(time.Now().Add(timeout))
	for range 100 {
		rep, err := r.ReadReply()
		check(t, err)
		if rep.Errno != 0 {
			t.Fatalf("reply %+v", rep)
		}
		if rep.Handle == 1 {
			_, err := io.CopyN(io.Discard, r.Conn, 1<<20)
			check(t, err)
		}
	}
	// The clients that still do not read must not keep Remove from ending.
	ctx2, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	check(t, ts.Remove(ctx2, "disk"))
	if ctx2.Err() != nil {
		t.Error("Remove has waited for the slow clients until its deadline")
	}
}

// Remove refuses new clients at once, and returns after the requests in flight are answered.
func TestRemove(t *testing.T) {
	h := &hookBackend{Memory: NewMemory(1 << 20)}
	syncs := make(chan func(error), 1)
	h.sync = func(done func(error)) { syncs <- done }
	ts := startServer(t, Config{}, Export{Name: "disk", Backend: h}, Export{Name: "other", Backend: NewMemory(1)})
	r := ts.rawGo("disk", false)
	idle := ts.rawGo("disk", false)
	other := ts.rawGo("other", false)
	check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdFlush, 0, 1, 0, 0)))
	done := <-syncs

	ctx, cancel := context.WithCancelCause(context.Background())
	result := make(chan error, 1)
	go func() { result <- ts.Remove(ctx, "disk") }()
	closed(t, idle)
	ts.waitOpen("disk", 1)
	if _, err := ts.raw().Go("disk", false); err == nil {
		t.Error("a client could open the export during Remove")
	}
	if err := ts.Add(Export{Name: "disk", Backend: NewMemory(1)}); err == nil || !strings.Contains(err.Error(), "still being removed") {
		t.Errorf("Add during Remove: %v, want an error", err)
	}
	why := errors.New("waited long enough")
	cancel(why)
	if err := <-result; !errors.Is(err, why) {
		t.Errorf("Remove returned %v, want the cause of the cancelled context", err)
	}
	go func() { result <- ts.Remove(context.Background(), "disk") }()
	done(nil)
	reply(t, r, 1, 0)
	closed(t, r)
	check(t, <-result)
	if n := ts.OpenCount("disk"); n != 0 {
		t.Errorf("open count %d after Remove, want 0", n)
	}
	check(t, ts.Remove(context.Background(), "disk")) // already removed
	check(t, ts.Add(Export{Name: "disk", Backend: NewMemory(1)}))
	inStep(t, ts.rawGo("disk", false))
	inStep(t, other) // clients of other exports are not affected
}

// After Remove the server does not call the backend any more.
func TestRemoveUnderLoad(t *testing.T) {
	for range 5 {
		var removed atomic.Bool
		h := slowMemory(1 << 20)
		h.submit = func(ops []Op) error {
			if removed.Load() {
				t.Error("Submit after Remove")
			}
			return h.Memory.Submit(ops)
		}
		h.read = func(p []byte, off int64) error {
			if removed.Load() {
				t.Error("ReadAt after Remove")
			}
			return h.Memory.ReadAt(p, off)
		}
		h.sync = func(done func(error)) {
			go func() {
				if removed.Load() {
					t.Error("a sync was pending after Remove")
				}
				done(nil)
			}()
		}
		ts := startServer(t, Config{}, Export{Name: "disk", Backend: h})
		var wg sync.WaitGroup
		var count atomic.Int64
		for i := range 8 {
			c := ts.dial(nbdclient.Options{Export: "disk"})
			wg.Go(func() {
				p := make([]byte, 4096)
				for {
					err := c.Write(context.Background(), p, int64(i)*4096, uint16(i%2))
					if err == nil {
						err = c.Read(context.Background(), p, int64(i)*4096)
					}
					if err != nil {
						return // disconnected
					}
					count.Add(1)
				}
			})
		}
		testutil.WaitFor(t, timeout, "some load", func() bool { return count.Load() > 100 })
		check(t, ts.Remove(testContext(t), "disk"))
		removed.Store(true)
		wg.Wait()
		ts.Close()
	}
}

func TestTooManyConnections(t *testing.T) {
	ts := startServer(t, Config{MaxConns: 3}, Export{Name: "disk", Backend: NewMemory(1)})
	for range 3 {
		inStep(t, ts.rawGo("disk", false))
	}
	if r, err := nbdclient.DialRaw(testContext(t), "unix", ts.sock); err == nil {
		r.Close()
		t.Error("a fourth connection was accepted, the limit is 3")
	}
	if s := ts.log.String(); !strings.Contains(s, "too many connections") {
		t.Errorf("the log does not report too many connections: %s", s)
	}
}

func TestServerErrors(t *testing.T) {
	s := NewServer(Config{})
	mem := NewMemory(1)
	long := strings.Repeat("x", nbdproto.MaxName+1)
	for _, e := range []Export{{Name: "x"}, {Name: long, Backend: mem}, {Name: "x", Description: long, Backend: mem}} {
		if s.Add(e) == nil {
			t.Errorf("Add of a bad export succeeded: %.20q", e.Name)
		}
	}
	check(t, s.Add(Export{Name: "x", Backend: mem}))
	if err := s.Add(Export{Name: "x", Backend: mem}); err == nil || !strings.Contains(err.Error(), `"x"`) {
		t.Errorf("second Add of the same name: %v, want an error that names it", err)
	}
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	check(t, err)
	l.Close()
	if err := s.Serve(l); err == nil {
		t.Error("Serve on a closed listener returned nil")
	}
	check(t, s.Close())
	check(t, s.Close())
	if err := s.Serve(l); !errors.Is(err, errServerClosed) {
		t.Errorf("Serve after Close: %v, want ErrServerClosed", err)
	}
	if err := s.Add(Export{Name: "y", Backend: mem}); !errors.Is(err, errServerClosed) {
		t.Errorf("Add after Close: %v, want ErrServerClosed", err)
	}
	if s.OpenCount("nix") != 0 || s.InFlight("nix") != 0 {
		t.Error("an unknown export has clients or requests")
	}
	for _, cfg := range []Config{{MaxConns: -1}, {HandshakeTimeout: -1}, {DrainTimeout: -1}, {MaxInFlight: -1}, {MaxInFlightBytes: -1}, {ReadWorkers: -1}, {ReceiveBuffer: 100}, {ReceiveBuffer: 1 << 30}} {
		if cfg.Validate() == nil || NewServer(cfg).Add(Export{Name: "x", Backend: mem}) == nil {
			t.Errorf("the invalid config %+v was accepted", cfg)
		}
	}
	if err := DefaultConfig().Validate(); err != nil {
		t.Error(err)
	}
}

// TestGenericConn uses a connection that is not a socket, as with TLS.
func TestGenericConn(t *testing.T) {
	l := &pipeListener{conns: make(chan net.Conn), done: make(chan struct{})}
	ts := startServer(t, Config{}, Export{Name: "disk", Backend: slowMemory(4 << 20)})
	ts.listen(func() error { return ts.Serve(l) })
	client, server := net.Pipe()
	l.conns <- server
	r := &nbdclient.Raw{Conn: client}
	client.SetDeadline(time.Now().Add(timeout))
	check(t, r.Greeting())
	_, err := r.Go("disk", false)
	check(t, err)
	for i := range 20 {
		go r.Send(append(nbdclient.RequestHeader(nbdproto.CmdWrite, nbdproto.CmdFlagFUA, 1, uint64(i)*512, 4), fmt.Sprintf("%04d", i)...),
			nbdclient.RequestHeader(nbdproto.CmdRead, 0, 2, uint64(i)*512, 4))
		for range 2 {
			rep, err := r.ReadReply()
			check(t, err)
			if rep.Handle == 2 {
				p := make([]byte, 4)
				if _, err := io.ReadFull(client, p); err != nil || string(p) != fmt.Sprintf("%04d", i) {
					t.Fatalf("read %q, %v", p, err)
				}
			}
		}
	}
	check(t, ts.Remove(testContext(t), "disk"))
	closed(t, r)
}

type pipeListener struct {
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.once.Do(func() { close(l.done) }); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "unix"} }
