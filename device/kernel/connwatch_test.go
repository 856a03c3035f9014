package kernel

import (
	"net"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// stuckServer keeps a connection until its requests are answered, even if the kernel has closed its end.
type stuckServer struct {
	echo
	mu   sync.Mutex
	held []*echoConn
}

func (s *stuckServer) serve(nc net.Conn, _ []byte) (Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = append(s.conns, nc)
	c := &echoConn{make(chan struct{})}
	s.held = append(s.held, c)
	return c, nil
}

// finish answers all requests, which ends the connections.
func (s *stuckServer) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, c := range s.held {
		s.conns[i].Close()
		close(c.done)
	}
	s.held, s.conns = nil, nil
}

func (s *stuckServer) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.held)
}

// When requests take longer than the kernel's timeout, it closes all connections and the device is paused. New
// connections would only get the same requests again, so the package makes just one from time to time, so that the
// kernel does not time out, and all of them when the requests are done.
func TestSlowRequests(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var mu sync.Mutex
	var later time.Duration
	w.k.since = func(at time.Time) time.Duration { mu.Lock(); defer mu.Unlock(); return time.Since(at) + later }
	server := &stuckServer{}
	d := w.k.Attach(Spec{Resource: "r", Size: 8192, Index: -1, Serve: server.serve})
	t.Cleanup(server.finish) // runs after d.Leave, when no more connections are made
	t.Cleanup(d.Leave)
	w.await(d)

	w.kernel.kill(0, 1, 2)
	testutil.WaitFor(t, timeout, "two connections", func() bool { return d.State().Connections == 2 })
	if d.State().Paused() || server.count() != 4 {
		t.Errorf("paused: %v, %d connections made; want no pause and 4, because two connections are left", d.State().Paused(), server.count())
	}
	w.kernel.kill(0)
	testutil.WaitFor(t, timeout, "pause", func() bool { return d.State().Paused() })
	looks := 0
	testutil.WaitFor(t, timeout, "20 checks", func() bool { w.k.Look(); looks++; return looks > 20 })
	if n := server.count(); n != 4 {
		t.Errorf("%d connections were made while the requests are not answered, want 4", n)
	}
	mu.Lock()
	later = w.k.cfg.DeadConn / 3
	mu.Unlock()
	testutil.WaitFor(t, timeout, "one connection", func() bool { _, n := w.kernel.get(0); return n == 1 && d.State().Connections == 1 })
	mu.Lock()
	later = 0
	mu.Unlock()
	w.kernel.kill(0)
	testutil.WaitFor(t, timeout, "pause", func() bool { return d.State().Paused() })
	server.finish()
	s := w.await(d)
	if s.LastPause <= 0 || server.count() != 4 {
		t.Errorf("pause of %v, %d connections; want a pause and 4", s.LastPause, server.count())
	}
}
