package nbd

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// timeout is the time limit for everything that should happen at once.
const timeout = testutil.Timeout

func logger(l *testutil.Log) *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// testServer is a server on a unix socket.
type testServer struct {
	*Server
	t    testing.TB
	sock string
	log  *testutil.Log
}

func startServer(t testing.TB, cfg Config, exports ...Export) *testServer {
	t.Helper()
	ts := &testServer{t: t, log: &testutil.Log{}, sock: filepath.Join(t.TempDir(), "s")}
	cfg.Log = logger(ts.log)
	ts.Server = NewServer(cfg)
	for _, e := range exports {
		if err := ts.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("unix", ts.sock)
	if err != nil {
		t.Fatal(err)
	}
	ts.listen(func() error { return ts.Serve(l) })
	return ts
}

// listen runs an accept loop until the end of the test.
func (ts *testServer) listen(serve func() error) {
	done := make(chan error, 1)
	go func() { done <- serve() }()
	ts.t.Cleanup(func() {
		ts.Close()
		if err := <-done; err != nil && !errors.Is(err, errServerClosed) { // errServerClosed: a short test ends before the accept loop begins
			ts.t.Errorf("Serve: %v", err)
		}
		for _, b := range []*budget{ts.local, ts.remote} {
			if data, buffers := b.data.Load(), b.buffers.Load(); data != 0 || buffers != 0 {
				ts.t.Errorf("at the end the budget counts %d bytes of data and %d of receive buffers, want 0", data, buffers)
			}
		}
	})
}

// memServer serves one export "disk" of size bytes in memory.
func memServer(t testing.TB, size int64) (*testServer, *Memory) {
	m := NewMemory(size)
	return startServer(t, Config{}, Export{Name: "disk", Description: "a test disk", Backend: m}), m
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*timeout)
	t.Cleanup(cancel)
	return ctx
}

func (ts *testServer) dial(o nbdclient.Options) *nbdclient.Client {
	ts.t.Helper()
	o.Network, o.Address = "unix", ts.sock
	c, err := nbdclient.Dial(testContext(ts.t), o)
	if err != nil {
		ts.t.Fatal(err)
	}
	ts.t.Cleanup(func() { c.Close() })
	return c
}

// raw connects and reads the greeting, without the rest of the handshake.
func (ts *testServer) raw() *nbdclient.Raw {
	ts.t.Helper()
	r, err := nbdclient.DialRaw(testContext(ts.t), "unix", ts.sock)
	if err != nil {
		ts.t.Fatal(err)
	}
	r.Conn.SetDeadline(time.Now().Add(timeout))
	ts.t.Cleanup(func() { r.Close() })
	return r
}

// rawGo connects and chooses an export.
func (ts *testServer) rawGo(export string, structured bool) *nbdclient.Raw {
	ts.t.Helper()
	r := ts.raw()
	if _, err := r.Go(export, structured); err != nil {
		ts.t.Fatal(err)
	}
	return r
}

func (ts *testServer) waitOpen(export string, want int) {
	ts.t.Helper()
	testutil.WaitFor(ts.t, timeout, "open count", func() bool { return ts.OpenCount(export) == want })
}

// check fails the test on an error.
func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// reply reads a reply and checks its handle and errno.
func reply(t testing.TB, r *nbdclient.Raw, handle uint64, errno uint32) nbdclient.Reply {
	t.Helper()
	rep, err := r.ReadReply()
	if err != nil {
		t.Fatalf("reply to %d: %v", handle, err)
	}
	if rep.Handle != handle || rep.Errno != errno {
		t.Fatalf("reply to %d with errno %d %q, want %d with %d", rep.Handle, rep.Errno, rep.Text, handle, errno)
	}
	return rep
}

// inStep checks that the server still answers requests on the connection.
func inStep(t testing.TB, r *nbdclient.Raw) {
	t.Helper()
	check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdFlush, 0, 0xfeed, 0, 0)))
	reply(t, r, 0xfeed, 0)
}

// closed checks that the server has closed the connection.
func closed(t testing.TB, r *nbdclient.Raw) {
	t.Helper()
	var p [1]byte
	n, err := r.Conn.Read(p[:])
	var timeout net.Error
	if err == nil || (errors.As(err, &timeout) && timeout.Timeout()) {
		t.Fatalf("read %d bytes, %v; want a closed connection", n, err)
	}
}

// pattern returns n pseudo-random bytes.
func pattern(rnd *rand.Rand, n int) []byte {
	p := make([]byte, n+8)
	for i := 0; i < n; i += 8 {
		binary.LittleEndian.PutUint64(p[i:], rnd.Uint64())
	}
	return p[:n]
}

// plain hides the methods of a SparseBackend.
type plain struct{ Backend }

// hookBackend is a Memory with some methods replaced.
type hookBackend struct {
	*Memory
	size   func() int64
	read   func(p []byte, off int64) error
	try    func(p []byte, off int64) (bool, error)
	submit func(ops []Op) error
	sync   func(done func(error))
}

func (h *hookBackend) Size() int64 {
	if h.size != nil {
		return h.size()
	}
	return h.Memory.Size()
}

func (h *hookBackend) ReadAt(p []byte, off int64) error {
	if h.read != nil {
		return h.read(p, off)
	}
	return h.Memory.ReadAt(p, off)
}

func (h *hookBackend) TryReadAt(p []byte, off int64) (bool, error) {
	if h.try != nil {
		return h.try(p, off)
	}
	return h.Memory.TryReadAt(p, off)
}

func (h *hookBackend) Submit(ops []Op) error {
	if h.submit != nil {
		return h.submit(ops)
	}
	return h.Memory.Submit(ops)
}

func (h *hookBackend) Sync(done func(error)) {
	if h.sync != nil {
		h.sync(done)
		return
	}
	h.Memory.Sync(done)
}

func (h *hookBackend) SyncNow() (done bool, err error) { return true, syncNow(h.Sync) }

// syncNow calls start and waits for the result.
func syncNow(start func(func(error))) error {
	done := make(chan error, 1)
	start(func(err error) { done <- err })
	return <-done
}
