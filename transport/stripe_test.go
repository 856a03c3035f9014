package transport

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/faultnet"
)

// Every byte belongs to exactly one stripe, and next returns where a stripe continues.
func TestStripes(t *testing.T) {
	for _, n := range []int64{2, 3, 16} {
		owners := map[int64]int{}
		for i := range n {
			s := stripe{i, n}
			if got, err := parseStripe(s.String()); err != nil || got != s {
				t.Errorf("%v: parsed as %v, %v", s, got, err)
			}
			for off := s.next(0); off < 5*n*stripeSize; {
				if s.next(off) != off || s.room(off) < 1 || s.room(off) > stripeSize {
					t.Fatalf("%v at %d: next %d, room %d", s, off, s.next(off), s.room(off))
				}
				owners[off/stripeSize]++
				off = s.next(off + s.room(off))
			}
			for _, off := range []int64{0, 1, stripeSize - 1, stripeSize, 7*stripeSize + 5} {
				if next := s.next(off); next < off || next/stripeSize%n != i || (next != off && next%stripeSize != 0) {
					t.Errorf("%v: next(%d) is %d", s, off, next)
				}
			}
		}
		for piece := range 5 * n {
			if owners[piece] != 1 {
				t.Errorf("%d stripes: piece %d belongs to %d of them, want 1", n, piece, owners[piece])
			}
		}
	}
	if off, room := (stripe{}).next(12345), (stripe{}).room(12345); off != 12345 || room < 1<<40 {
		t.Errorf("without stripes: next %d, room %d; want the same offset and no limit", off, room)
	}
	for _, bad := range []string{"0", "0/1", "2/2", "-1/4", "0/17", "0/4/4", "a/4", "1/b", " 1/4", "01/4", "+1/4"} {
		if _, err := parseStripe(bad); !errors.Is(err, ErrRefused) {
			t.Errorf("%q: %v, want ErrRefused", bad, err)
		}
	}
}

// farWorld has a network with the given delay, on which a subscription that is behind uses n connections.
func farWorld(t *testing.T, n int, delay time.Duration) *world {
	cfg := testConfig()
	cfg.HeartbeatInterval, cfg.LogConnections = time.Second, n
	w := newWorld(t, cfg)
	w.net.SetAll(faultnet.Link{Delay: delay})
	w.peer.minStripeBacklog = 1
	return w
}

// A single connection can have only 256 KiB in flight here. Four connections are about four times as fast on a network
// with a long delay.
func TestStripesAreFasterWithLongDelay(t *testing.T) {
	content := randomBytes(21, 96*stripeSize)
	took := map[int]time.Duration{}
	for _, n := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			w := farWorld(t, n, 50*time.Millisecond)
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

// A subscription that is only a little behind, or whose server is near, uses one connection.
func TestStripesOnlyWhenFarBehind(t *testing.T) {
	const far = 100_000
	for _, c := range []struct {
		delay time.Duration
		size  int
		want  int64
	}{{20 * time.Millisecond, far, 4}, {20 * time.Millisecond, far - 1, 1}, {time.Millisecond, far, 1}} {
		synctest.Test(t, func(t *testing.T) {
			w := farWorld(t, 4, c.delay)
			w.peer.minStripeBacklog = far
			l := w.h.log(make([]byte, c.size))
			got := &copyOf{t: t, real: l}
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- w.peer.Log(ctx, "r", testLog, 0, got.deliver) }()
			time.Sleep(time.Minute)
			if n := w.h.open.Load(); got.len() != c.size || n != c.want {
				t.Errorf("delay %v, %d bytes: %d delivered over %d connections, want %d", c.delay, c.size, got.len(), n, c.want)
			}
			cancel()
			if err := <-done; err != context.Canceled {
				t.Errorf("Log with a cancelled context: %v", err)
			}
			w.closeNow()
		})
	}
}

// A log that is fetched in stripes grows by steps of various sizes with long pauses, and ends at any offset.
func TestStripesFollowGrowth(t *testing.T) {
	const s = stripeSize
	content := randomBytes(22, 9*s+5)
	for i, end := range []int64{1, s - 1, s, s + 1, 4*s - 1, 4 * s, 4*s + 1, 8 * s, 9*s + 5} {
		for _, begin := range []int64{0, s/2 + 1, s} {
			synctest.Test(t, func(t *testing.T) {
				if begin >= end {
					return
				}
				rng := rand.New(rand.NewPCG(23, uint64(i)))
				w := farWorld(t, 3, 20*time.Millisecond)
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

// A connection does not time out while its next stripe is not written yet, although new data arrives on the other
// connections all the time.
func TestStripesOfSlowWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := farWorld(t, 4, 20*time.Millisecond)
		l := w.h.log(randomBytes(24, 2*stripeSize))
		l.durable = 1
		got := &copyOf{t: t, real: l}
		done := make(chan error, 1)
		go func() { done <- w.peer.Log(t.Context(), "r", testLog, 0, got.deliver) }()
		for l.durable < 2*stripeSize-1000 {
			time.Sleep(10 * time.Millisecond)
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
func TestStripesResume(t *testing.T) {
	content := randomBytes(25, 12*stripeSize+77)
	for name, link := range map[string]faultnet.Link{
		"cuts":  {Delay: 20 * time.Millisecond, BreakEvery: 600_000},
		"ends":  {Delay: 20 * time.Millisecond, BreakEvery: 600_000, Ends: true},
		"flips": {Delay: 20 * time.Millisecond, FlipEvery: 900_000},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := farWorld(t, 4, 20*time.Millisecond)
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
func TestStripesAreSuperseded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := farWorld(t, 4, 20*time.Millisecond)
		l := w.h.log(randomBytes(26, 3*stripeSize))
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
