package nbd

import (
	"io"
	"net"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// withPort makes the server listen on a loopback port as well, and returns its address.
func (ts *testServer) withPort() string {
	ts.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(ts.t, err)
	ts.listen(func() error { return ts.Serve(l) })
	return l.Addr().String()
}

// rawAt is rawGo for a loopback port.
func (ts *testServer) rawAt(addr string) *nbdclient.Raw {
	ts.t.Helper()
	r, err := nbdclient.DialRaw(testContext(ts.t), "tcp", addr)
	check(ts.t, err)
	ts.t.Cleanup(func() { r.Close() })
	r.Conn.SetDeadline(time.Now().Add(timeout))
	_, err = r.Go("disk", false)
	check(ts.t, err)
	return r
}

// full reports that another large write would have to wait.
func (b *budget) full() bool { return b.data.Load()+nbdproto.MaxPayload > b.max }

// Connections to the TCP port that never finish the handshake do not use up the connections of the unix socket. On the
// port itself the oldest unfinished handshake is closed for a new client.
func TestSilentConnections(t *testing.T) {
	t.Parallel()
	const limit = 8
	ts := startServer(t, Config{MaxConns: limit}, Export{Name: "disk", Backend: NewMemory(1 << 20)})
	addr := ts.withPort()
	for range 5 * limit {
		nc, err := net.Dial("tcp", addr)
		check(t, err)
		t.Cleanup(func() { nc.Close() })
	}
	testutil.WaitFor(t, timeout, "too many connections", func() bool { return strings.Contains(ts.log.String(), "--nbd-max-clients") })
	for range limit {
		inStep(t, ts.rawGo("disk", false))
		inStep(t, ts.rawAt(addr))
	}
	for _, dial := range []func() (*nbdclient.Raw, error){
		func() (*nbdclient.Raw, error) { return nbdclient.DialRaw(testContext(t), "unix", ts.sock) },
		func() (*nbdclient.Raw, error) { return nbdclient.DialRaw(testContext(t), "tcp", addr) },
	} {
		if r, err := dial(); err == nil {
			r.Close()
			t.Error("a client was served beyond the limit")
		}
	}
	if n := strings.Count(ts.log.String(), "too many connections"); n != 1 {
		t.Errorf("%d log lines about too many connections within %v, want 1", n, refusalInterval)
	}
}

// Clients that stall during a large write, or do not read their replies, together hold no more memory than the budget.
// Clients of the unix socket are not affected. Clients of the TCP port wait until the stalled ones are disconnected.
func TestMemoryBudget(t *testing.T) {
	for name, stall := range map[string]func(r *nbdclient.Raw) error{
		"writes": func(r *nbdclient.Raw) error {
			return r.Send(nbdclient.RequestHeader(nbdproto.CmdWrite, 0, 1, 0, nbdproto.MaxPayload), make([]byte, 1<<20))
		},
		"reads": func(r *nbdclient.Raw) error {
			return r.Send(bytesOf(64, nbdclient.RequestHeader(nbdproto.CmdRead, 0, 1, 0, 1<<20)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{MaxMemory: minMemory, StallTimeout: 200 * time.Millisecond}
			ts := startServer(t, cfg, Export{Name: "disk", Backend: NewMemory(nbdproto.MaxPayload)})
			addr := ts.withPort()
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			for range 12 {
				r := ts.rawAt(addr)
				go stall(r) // returns when the connection is closed
			}
			testutil.WaitFor(t, timeout, "the budget is used up", ts.remote.full)
			const small = 1 << 20 // headers and replies without data are sent without waiting for the budget
			var most int64
			watched, ended := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(ended)
				for look := time.NewTicker(100 * time.Microsecond); ; {
					select {
					case <-watched:
						look.Stop()
						return
					case <-look.C:
						most = max(most, ts.remote.data.Load())
					}
				}
			}()
			payload := make([]byte, nbdproto.MaxPayload)
			write := func(r *nbdclient.Raw) error {
				if err := r.Send(nbdclient.RequestHeader(nbdproto.CmdWrite, 0, 7, 0, nbdproto.MaxPayload), payload); err != nil {
					return err
				}
				_, err := r.ReadReply()
				return err
			}
			check(t, write(ts.rawGo("disk", false)))
			// On a busy machine the timeout can also hit a client that has not stalled. It connects again.
			testutil.WaitFor(t, timeout, "a client of the port can write", func() bool { return write(ts.rawAt(addr)) == nil })
			runtime.ReadMemStats(&after)
			t.Logf("memory from the system: %d MiB more than before", (after.Sys-before.Sys)>>20)
			close(watched)
			<-ended
			if most > minMemory+small {
				t.Errorf("clients of the port hold %d MiB, the budget is %d MiB", most>>20, minMemory>>20)
			}
			if !strings.Contains(ts.log.String(), "--nbd-client-memory") {
				t.Error("the log does not report that the memory budget is used up")
			}
		})
	}
}

// A stalled client, however much memory it holds, does not block small requests to another export.
func TestStalledClientBlocksNoOther(t *testing.T) {
	ts := startServer(t, Config{MaxMemory: minMemory, StallTimeout: time.Hour}, Export{Name: "disk", Backend: NewMemory(nbdproto.MaxPayload)},
		Export{Name: "other", Backend: slowMemory(nbdproto.MaxPayload)})
	for range 4 {
		r := ts.rawGo("disk", false)
		go r.Send(bytesOf(64, nbdclient.RequestHeader(nbdproto.CmdRead, 0, 1, 0, 1<<20)))
	}
	testutil.WaitFor(t, timeout, "the budget is used up", ts.local.full)
	sock := filepath.Join(t.TempDir(), "other")
	l, err := net.Listen("unix", sock)
	check(t, err)
	ts.listen(func() error { return ts.ServeExport(l, "other") })
	r, err := nbdclient.DialRaw(testContext(t), "unix", sock)
	check(t, err)
	defer r.Close()
	r.Conn.SetDeadline(time.Now().Add(timeout))
	_, err = r.Go("other", false)
	check(t, err)
	for range 32 {
		check(t, r.Send(nbdclient.RequestHeader(nbdproto.CmdRead, 0, 2, 0, 64<<10)))
	}
	for range 32 {
		rep, err := r.ReadReply()
		check(t, err)
		if rep.Handle != 2 || rep.Errno != 0 {
			t.Fatalf("reply %+v, want a successful one to request 2", rep)
		}
		_, err = io.CopyN(io.Discard, r.Conn, 64<<10)
		check(t, err)
	}
}

// A client with a slow connection does not count as stalled: each part of a request or reply that is transferred counts
// as progress.
func TestSlowClientMakesProgress(t *testing.T) {
	const part = 2 << 20
	for name, c := range map[string]struct{ begin, next func(r *nbdclient.Raw) error }{
		"write": {
			func(r *nbdclient.Raw) error {
				return r.Send(nbdclient.RequestHeader(nbdproto.CmdWrite, 0, 1, 0, nbdproto.MaxPayload), make([]byte, part))
			},
			func(r *nbdclient.Raw) error { return r.Send(make([]byte, part)) },
		},
		"read": {
			func(r *nbdclient.Raw) error {
				return r.Send(bytesOf(32, nbdclient.RequestHeader(nbdproto.CmdRead, 0, 1, 0, 1<<20)))
			},
			func(r *nbdclient.Raw) error {
				_, err := io.CopyN(io.Discard, r.Conn, part)
				return err
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			ts := startServer(t, Config{}, Export{Name: "disk", Backend: NewMemory(nbdproto.MaxPayload)})
			r := ts.rawGo("disk", false)
			progress := func() (n int64, stalls bool) {
				ts.mu.Lock()
				defer ts.mu.Unlock()
				for c := range ts.conns {
					n, stalls = c.awaitsClient()
				}
				return n, stalls
			}
			check(t, c.begin(r))
			testutil.WaitFor(t, timeout, "the server waits for the client", func() bool { _, stalls := progress(); return stalls })
			for range 10 {
				before, _ := progress()
				check(t, c.next(r))
				testutil.WaitFor(t, timeout, "the next part counts", func() bool { now, _ := progress(); return now > before })
			}
		})
	}
}
