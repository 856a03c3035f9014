package transport

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/faultnet"
)

// heartbeatsIn returns the number of frames that an idle log subscription gets in time d, and whether one of them
// announces the longer heartbeat interval.
func heartbeatsIn(t *testing.T, w *world, r request, d time.Duration) (beats int, idle bool) {
	x, err := w.peer.start(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	defer x.done()
	x.setReadTimeout(time.Hour)
	end := time.Now().Add(d)
	for fr := (&frameReader{r: x.Body}); time.Now().Before(end); beats++ {
		f, err := fr.next()
		if err != nil {
			t.Fatal(err)
		}
		idle = idle || f.flags&flagIdle != 0
	}
	return beats, idle
}

// An idle log subscription has a tenth of the heartbeats if the same client also follows the tree, and if the client
// supports that.
func TestIdleLogHasFewHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.HeartbeatInterval = time.Second
		w := newWorld(t, cfg)
		w.h.log(randomBytes(1, 100))
		log := request{class: ClassLog, stream: true, method: "GET", path: "/v1/log/r/" + testLog, query: map[string][]string{"offset": {"100"}, "idle": {"10"}}}
		if beats, idle := heartbeatsIn(t, w, log, 200*time.Second); beats < 190 || idle {
			t.Errorf("%d heartbeats in 200 s without a tree stream, idle %v; want at least 190, false", beats, idle)
		}
		done := make(chan error, 1)
		go func() {
			done <- w.peer.TreeStream(t.Context(), 1, 0, func([]TreeEntry, uint64, uint64, bool) error { return nil })
		}()
		time.Sleep(time.Second)
		if beats, idle := heartbeatsIn(t, w, log, 200*time.Second); beats > 40 || !idle {
			t.Errorf("%d heartbeats in 200 s with a tree stream, idle %v; want at most 40, true", beats, idle)
		}
		delete(log.query, "idle")
		if beats, idle := heartbeatsIn(t, w, log, 200*time.Second); beats < 190 || idle {
			t.Errorf("%d heartbeats in 200 s for a client of an earlier release, idle %v; want at least 190, false", beats, idle)
		}
		w.closeNow()
		<-done
	})
}

// An idle log subscription delivers new data at once. If the server no longer sends anything, it ends as soon as any
// other subscription.
func TestIdleLogHalfOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.HeartbeatInterval = time.Second
		w := newWorld(t, cfg)
		l := w.h.log(randomBytes(6, 100))
		got := &copyOf{t: t, real: l}
		tree, done := make(chan error, 1), make(chan error, 1)
		go func() {
			tree <- w.peer.TreeStream(t.Context(), 1, 0, func([]TreeEntry, uint64, uint64, bool) error { return nil })
		}()
		go func() { done <- w.peer.Log(t.Context(), "r", testLog, 0, got.deliver) }()
		time.Sleep(5 * time.Minute)
		w.peer.mu.Lock()
		idle := len(w.peer.idle)
		w.peer.mu.Unlock()
		if idle != 1 {
			t.Errorf("%d idle subscriptions, want 1", idle)
		}
		l.change(func() { l.data = randomBytes(6, 300); l.durable = 300 })
		time.Sleep(100 * time.Millisecond)
		if got.len() != 300 {
			t.Errorf("%d bytes after the log has grown, want 300", got.len())
		}
		time.Sleep(5 * time.Minute)
		w.net.SetBoth("10.0.0.1", "10.0.0.2", faultnet.Link{Silent: true})
		begin := time.Now()
		if err := <-done; !errors.Is(err, ErrTimeout) || time.Since(begin) > 4*time.Second {
			t.Errorf("half-open connection: %v after %v, want ErrTimeout within 4 s", err, time.Since(begin))
		}
		<-tree
		w.net.Heal()
		w.closeNow()
	})
}
