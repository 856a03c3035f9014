package nbd

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"path/filepath"
	"testing"
	"time"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// socketServer serves the export "disk" on a unix socket of its own.
func socketServer(t *testing.T, cfg Config, b Backend) *testServer {
	ts := startServer(t, cfg, Export{Name: "disk", Backend: b})
	ts.sock = filepath.Join(t.TempDir(), "disk")
	l, err := net.Listen("unix", ts.sock)
	check(t, err)
	ts.listen(func() error { return ts.ServeExport(l, "disk") })
	return ts
}

// passOn hands the only client of ts to a new server.
func (ts *testServer) passOn(t *testing.T, b Backend) *testServer {
	t.Helper()
	list := ts.HandOver(testContext(t), "disk")
	if len(list) != 1 {
		t.Fatalf("%d clients handed over, want 1", len(list))
	}
	check(t, ts.Close())
	next := socketServer(t, Config{}, b)
	check(t, next.Resume("disk", list))
	if n := next.OpenCount("disk"); n != 1 {
		t.Fatalf("the next server counts %d clients, want 1", n)
	}
	return next
}

// A client is handed over at any point of a write, also of one that is larger than the receive buffer, and twice.
func TestHandOverInsideWrite(t *testing.T) {
	t.Parallel()
	data := pattern(rand.New(rand.NewPCG(1, 2)), 2<<20)
	write := append(nbdclient.RequestHeader(nbdproto.CmdWrite, 0, 42, 0, uint32(len(data))), data...)
	for _, sent := range []int{0, 5, nbdproto.RequestSize + 3, 1 << 20, len(write) - 1} {
		m := NewMemory(4 << 20)
		ts := socketServer(t, Config{}, m)
		r := ts.rawGo("disk", false)
		check(t, r.Send(write[:sent]))
		ts.passOn(t, m).passOn(t, m)
		check(t, r.Send(write[sent:]))
		reply(t, r, 42, 0)
		inStep(t, r)
		got := make([]byte, len(data))
		check(t, m.ReadAt(got, 0))
		if !bytes.Equal(got, data) {
			t.Errorf("handed over after %d bytes: the device has other data", sent)
		}
	}
}

// A client that is in its handshake finishes it with the old server. The next one knows what it has negotiated.
func TestHandOverKeepsSession(t *testing.T) {
	t.Parallel()
	m := NewMemory(1 << 20)
	ts := socketServer(t, Config{}, m)
	r := ts.raw()
	done := make(chan error, 1)
	go func() { _, err := r.Go("disk", true); done <- err }()
	ts.passOn(t, m)
	check(t, <-done)
	check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdRead, nbdproto.CmdFlagDF, 7, 0, 512)))
	if rep := reply(t, r, 7, 0); !rep.Structured {
		t.Error("the reply of the next server is not structured")
	}
}

// Requests that wait for a sync are answered by the next server, once.
func TestHandOverWaitingSync(t *testing.T) {
	t.Parallel()
	m := NewMemory(1 << 20)
	syncs := make(chan func(error), 2)
	ts := socketServer(t, Config{DrainTimeout: time.Millisecond}, &hookBackend{Memory: m, sync: func(done func(error)) { syncs <- done }})
	r := ts.rawGo("disk", false)
	check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdWrite, nbdproto.CmdFlagFUA, 1, 0, 4), []byte("mars")))
	first := <-syncs
	check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdFlush, 0, 2, 0, 0)))
	second := <-syncs
	ts.passOn(t, m)
	first(nil)
	second(errServerClosed)
	reply(t, r, 1, 0)
	reply(t, r, 2, 0)
	inStep(t, r)
}

// Clients that hang do not block the handover, and do not keep others from being handed over.
func TestHandOverLeavesHangingClients(t *testing.T) {
	t.Parallel()
	ts := socketServer(t, Config{}, NewMemory(32<<20))
	ts.raw()                                                                                           // never finishes its handshake
	check(t, ts.rawGo("disk", false).Send(nbdclient.RequestHeader(nbdproto.CmdRead, 0, 1, 0, 16<<20))) // never reads the reply
	testutil.WaitFor(t, timeout, "a reply that is not read", func() bool { return ts.local.data.Load() > 0 })
	const sound = 8
	for range sound {
		ts.rawGo("disk", false)
	}
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan []Handed)
	go func() { result <- ts.HandOver(ctx, "disk") }()
	ts.waitOpen("disk", 1)
	cancel()
	list := <-result
	for _, h := range list {
		h.Socket.Close()
	}
	if len(list) != sound {
		t.Errorf("%d clients handed over, want %d", len(list), sound)
	}
}

// A client that has negotiated something unknown with a newer server is disconnected.
func TestResumeUnknownSession(t *testing.T) {
	t.Parallel()
	ts := socketServer(t, Config{}, NewMemory(4096))
	r := ts.rawGo("disk", false)
	list := ts.HandOver(testContext(t), "disk")
	list[0].State = "extended-headers"
	if err := ts.Resume("disk", list); err == nil {
		t.Error("the client was accepted")
	}
	closed(t, r)
}

// A client is handed over although the server reads no more of its requests, because MaxInFlight wait for a sync.
func TestHandOverAtRequestLimit(t *testing.T) {
	t.Parallel()
	m := NewMemory(1 << 20)
	syncs := make(chan func(error), 2)
	ts := socketServer(t, Config{DrainTimeout: time.Millisecond, MaxInFlight: 1}, &hookBackend{Memory: m, sync: func(done func(error)) { syncs <- done }})
	r := ts.rawGo("disk", false)
	check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdFlush, 0, 1, 0, 0)))
	defer (<-syncs)(nil)
	ts.passOn(t, m)
	reply(t, r, 1, 0)
	inStep(t, r)
}
