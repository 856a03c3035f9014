package transport

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/faultnet"
	"mars/transport/internal/netpath"
	"mars/transport/internal/netpath/netpathtest"
)

// portion is more than a connection of a lossyWorld sends in a round trip.
const portion = 256 << 10

// modelListener gives its connections the state of TCP on a path.
type modelListener struct {
	net.Listener
	path *netpathtest.Path
}

func (l modelListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return modelConn{c, &netpathtest.Conn{Path: l.path}}, err
}

type modelConn struct {
	net.Conn
	model *netpathtest.Conn
}

func (c modelConn) State() (netpath.State, bool) { return c.model.State() }

func (c modelConn) Write(p []byte) (int, error) {
	c.model.Add(len(p))
	c.model.State()
	return c.Conn.Write(p)
}

// lossyWorld has a network of 10 MB/s with the given delay. A connection sends 32 KiB in a round trip, as if packets
// were lost. A subscription may have n connections.
func lossyWorld(t *testing.T, n int, delay time.Duration) *world {
	network := faultnet.New(42)
	network.SetAll(faultnet.Link{Delay: delay})
	cfg := testConfig()
	cfg.HeartbeatInterval = time.Second
	cfg.LogConnections = n
	cfg.Dial = network.Host("10.0.0.2").Dial
	l, err := network.Host("10.0.0.1").Listen("tcp", serverAddr)
	if err != nil {
		t.Fatal(err)
	}
	w := serveWorld(t, cfg, modelListener{l, &netpathtest.Path{RoundTrip: 2 * delay, Rate: 10e6, Window: 32 << 10}})
	w.net = network
	w.peer.minStripeBacklog = 1 // it must prefer substreams
	return w
}

// connections returns how many the server has.
func (w *world) connections() int {
	w.server.mu.Lock()
	defer w.server.mu.Unlock()
	return w.server.authenticated
}

// Four connections are about four times as fast on a WAN.
func TestLogSubstreamsAreFasterWithLongDelay(t *testing.T) {
	content := randomBytes(21, 32*portion)
	took := map[int]time.Duration{}
	for _, n := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			w := lossyWorld(t, n, 50*time.Millisecond)
			l := w.h.log(content)
			l.sealed = true
			got := &copyOf{t: t, real: l}
			begin := time.Now()
			if err := w.peer.Log(t.Context(), "r", testLog, 0, got.deliver); err != nil {
				t.Fatal(err)
			}
			took[n] = time.Since(begin)
			if !bytes.Equal(got.data, content) || !got.sealed || got.durable != int64(len(content)) {
				t.Errorf("%d connections: %d bytes, sealed %v, durable %d", n, len(got.data), got.sealed, got.durable)
			}
			w.closeNow()
		})
	}
	if 2*took[1] < 5*took[4] {
		t.Errorf("one connection took %v, four %v; want four to be at least 2.5 times as fast", took[1], took[4])
	}
}

// The log that follows a bundle at once needs no new connection. A later one does not rely on a kept connection.
func TestNextLogTakesSubstream(t *testing.T) {
	const roundTrip = 100 * time.Millisecond
	errComplete := errors.New("the copy has its final length") // a replica ends its subscription in this way
	for pause, wantKept := range map[time.Duration]bool{roundTrip: true, 4 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			w := lossyWorld(t, 4, roundTrip/2)
			fetch := func(size int) time.Duration {
				l := w.h.log(randomBytes(29, size))
				l.sealed = true
				got := &copyOf{t: t, real: l}
				begin := time.Now()
				err := w.peer.Log(t.Context(), "r", testLog, 0, func(off int64, data []byte, durable int64, sealed bool) error {
					err := got.deliver(off, data, durable, sealed)
					if got.len() == size {
						// The ends of the substreams arrive in the same instant as the last piece. A substream whose
						// end is still unread when the subscription ends loses its connection.
						synctest.Wait()
						return errComplete
					}
					return err
				})
				if err != errComplete {
					t.Fatalf("%d of %d bytes: %v", got.len(), size, err)
				}
				return time.Since(begin)
			}
			fetch(4 * portion)
			time.Sleep(pause) // fake time
			took := fetch(100)
			if kept := took < 2*roundTrip; kept != wantKept {
				t.Errorf("after a pause of %v, the next log takes %v", pause, took)
			}
			w.closeNow()
		})
	}
}

// A subscription that is only a little behind, or whose server is near, uses one connection. A running one gets more,
// and they end when it has caught up.
func TestLogSubstreamsOnlyWhenFarBehind(t *testing.T) {
	const far = 4 * portion
	for _, c := range []struct {
		delay time.Duration
		size  int
		want  int
	}{{20 * time.Millisecond, far, 4}, {20 * time.Millisecond, 100_000, 1}, {time.Millisecond, far, 1}} {
		synctest.Test(t, func(t *testing.T) {
			w := lossyWorld(t, 4, c.delay)
			l := w.h.log(randomBytes(28, c.size))
			l.durable = 0
			got := &copyOf{t: t, real: l}
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- w.peer.Log(ctx, "r", testLog, 0, got.deliver) }()
			time.Sleep(time.Minute)
			l.change(func() { l.durable = int64(c.size) })
			time.Sleep(10 * time.Second)
			if n := w.connections(); got.len() != c.size || n != c.want {
				t.Errorf("delay %v, %d bytes: %d delivered over %d connections, want %d", c.delay, c.size, got.len(), n, c.want)
			}
			time.Sleep(time.Minute)
			if n := w.connections(); n != 1 {
				t.Errorf("an idle subscription keeps %d connections", n)
			}
			cancel()
			if err := <-done; err != context.Canceled {
				t.Errorf("Log with a cancelled context: %v", err)
			}
			w.closeNow()
		})
	}
}

// A log that is fetched over substreams grows by steps of various sizes with long pauses, and ends at any offset.
func TestLogSubstreamsFollowGrowth(t *testing.T) {
	const s = portion
	content := randomBytes(22, 9*s+5)
	for i, end := range []int64{1, s + 1, 4 * s, 9*s + 5} {
		for _, begin := range []int64{0, s/2 + 1} {
			synctest.Test(t, func(t *testing.T) {
				if begin >= end {
					return
				}
				rng := rand.New(rand.NewPCG(23, uint64(i)))
				w := lossyWorld(t, 3, 20*time.Millisecond)
				l := w.h.log(content)
				l.durable = begin + 1
				got := &copyOf{t: t, real: l, data: bytes.Clone(content[:begin])}
				done := make(chan error, 1)
				go func() { done <- w.peer.Log(t.Context(), "r", testLog, begin, got.deliver) }()
				for l.durable < end {
					time.Sleep(time.Duration(rng.Int64N(int64(5 * time.Second))))
					l.change(func() { l.durable = min(end, l.durable+1+rng.Int64N([]int64{10, s / 3, 3 * s}[rng.IntN(3)])) })
				}
				time.Sleep(time.Minute)
				if got.len() != int(end) || got.sealed {
					t.Fatalf("end %d: %d bytes before the log is complete (reported as complete: %v)", end, got.len(), got.sealed)
				}
				l.change(func() { l.sealed = true })
				if err := <-done; err != nil || !bytes.Equal(got.data, content[:end]) || !got.sealed || got.durable != end {
					t.Errorf("from %d to %d: %d bytes, sealed %v, durable %d, %v", begin, end, len(got.data), got.sealed, got.durable, err)
				}
				w.closeNow()
			})
		}
	}
}

// Lanes that get no data do not time out, although new data arrives on the first connection all the time.
func TestLogSubstreamsOfSlowWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := lossyWorld(t, 4, 20*time.Millisecond)
		l := w.h.log(randomBytes(24, 4*portion))
		l.durable = 2 * portion
		got := &copyOf{t: t, real: l}
		done := make(chan error, 1)
		go func() { done <- w.peer.Log(t.Context(), "r", testLog, 0, got.deliver) }()
		for l.durable < 4*portion-1000 {
			time.Sleep(100 * time.Millisecond)
			l.change(func() { l.durable += 1000 })
			select {
			case err := <-done:
				t.Fatalf("at %d: %v", got.len(), err)
			default:
			}
		}
		l.change(func() { l.sealed = true })
		if err := <-done; err != nil || !bytes.Equal(got.data, l.data[:l.durable]) {
			t.Errorf("%d bytes, %v", got.len(), err)
		}
		w.closeNow()
	})
}

// Cut connections and bit flips lose, duplicate and damage nothing, and the error has the offset at which to continue.
func TestLogSubstreamsResume(t *testing.T) {
	content := randomBytes(25, 12*portion+77)
	for name, link := range map[string]faultnet.Link{
		"cuts":  {Delay: 20 * time.Millisecond, BreakEvery: 600_000},
		"ends":  {Delay: 20 * time.Millisecond, BreakEvery: 600_000, Ends: true},
		"flips": {Delay: 20 * time.Millisecond, FlipEvery: 900_000},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := lossyWorld(t, 4, 20*time.Millisecond)
			w.net.SetAll(link)
			l := w.h.log(content)
			l.sealed = true
			got := &copyOf{t: t, real: l}
			failed := 0
			for {
				err := w.peer.Log(t.Context(), "r", testLog, int64(got.len()), got.deliver)
				if err == nil {
					break
				}
				var e *Error
				failed++
				if failed > 1000 || !errors.As(err, &e) || e.Offset != int64(got.len()) {
					t.Fatalf("%s: after %d bytes: %v", name, got.len(), err)
				}
			}
			if !bytes.Equal(got.data, content) || failed == 0 {
				t.Errorf("%s: %d bytes after %d failures", name, got.len(), failed)
			}
			w.closeNow()
		})
	}
}

// When a new subscription begins, the server ends the half-open old one with all its connections.
func TestLogSubstreamsAreSuperseded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := lossyWorld(t, 4, 20*time.Millisecond)
		l := w.h.log(randomBytes(26, 3*portion))
		got := &copyOf{t: t, real: l}
		done := make(chan error, 1)
		go func() { done <- w.peer.Log(t.Context(), "r", testLog, 0, got.deliver) }()
		time.Sleep(10 * time.Second)
		w.net.SetAll(faultnet.Link{Silent: true})
		if err := <-done; !errors.Is(err, ErrTimeout) {
			t.Fatal(err)
		}
		w.net.SetAll(faultnet.Link{Delay: 20 * time.Millisecond})
		ctx, cancel := context.WithCancel(t.Context())
		go func() { done <- w.peer.Log(ctx, "r", testLog, int64(got.len()), got.deliver) }()
		time.Sleep(time.Second)
		if n := w.h.open.Load(); n != 1 { // one connection: it is no longer behind
			t.Errorf("%d log sources open at the server, want 1", n)
		}
		cancel()
		<-done
		full := errors.New("disk full")
		if err := w.peer.Log(t.Context(), "r", testLog, 1, func(_ int64, data []byte, _ int64, _ bool) error {
			if len(data) > 0 {
				return full
			}
			return nil
		}); err != full {
			t.Errorf("%v, want the error of deliver", err)
		}
		w.closeNow()
	})
}

// An idle bundle has few heartbeats, and does not time out. The history of its compression spans all substreams.
func TestLogSubstreamsWithHistoryAndIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := lossyWorld(t, 4, 20*time.Millisecond)
		w.server.sending.compression.always = true
		pages := randomBytes(27, portion)
		for page := range slices.Chunk(pages, 4096) {
			clear(page[2048:])
		}
		l := w.h.log(bytes.Repeat(pages, 12))
		got := &copyOf{t: t, real: l}
		go w.peer.TreeStream(t.Context(), 0, 0, func([]TreeEntry, uint64, uint64, bool) error { return nil })
		done := make(chan error, 1)
		go func() { done <- w.peer.Log(t.Context(), "r", testLog, 0, got.deliver) }()
		time.Sleep(10 * time.Second)
		connections := w.connections()
		time.Sleep(time.Minute)
		l.change(func() { l.sealed = true })
		if err := <-done; err != nil || !bytes.Equal(got.data, l.data) {
			t.Errorf("%d bytes, %v", got.len(), err)
		}
		if wire := w.server.Sent(ClassLog).Wire; wire > int64(len(pages)) || connections != 5 {
			t.Errorf("%d bytes on %d connections, want less than %d on 5", wire, connections, len(pages))
		}
		w.closeNow()
	})
}
