package controller

import (
	"context"
	"sync"
	"time"

	"mars/internal/sys/wait"
)

const (
	// minDelay is the shortest time from a wake-up to its pass.
	minDelay = 10 * time.Millisecond
	// echoTime is how long after a pass a wake-up may still be the echo of its own writes.
	echoTime = 10 * time.Millisecond
	// maxEchoDelay limits the delay of a key that is woken again by each of its passes.
	maxEchoDelay = 500 * time.Millisecond
)

// tasks has a goroutine for each key of a controller that is not idle.
type tasks struct {
	controller *Controller
	running    sync.WaitGroup

	mu     sync.Mutex
	active map[string]*task
}

// task schedules the passes of one key.
type task struct {
	key   string
	woken chan struct{} // has a value if a wake-up has arrived since the last pass began
	delay wait.Backoff  // from a wake-up to its pass; it grows while each pass is followed by a wake-up at once
	retry wait.Backoff  // from a failed pass to the next one
	due   time.Time     // when the next pass begins without a wake-up; zero: never
}

func (ts *tasks) wake(ctx context.Context, keys []string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, key := range keys {
		if t := ts.active[key]; t != nil {
			wait.TrySend(t.woken)
			continue
		}
		delay := max(ts.controller.Delay, minDelay)
		t := &task{
			key:   key,
			woken: make(chan struct{}, 1),
			delay: wait.Backoff{Min: delay, Max: max(delay, maxEchoDelay)},
			retry: ts.controller.Backoff,
		}
		ts.active[key] = t
		ts.running.Go(func() { ts.work(ctx, t) })
	}
}

// work runs the passes of a key until it is idle, or until ctx ends.
func (ts *tasks) work(ctx context.Context, t *task) {
	pause := t.delay.Next()
	for wait.Sleep(ctx, pause) == nil && ctx.Err() == nil {
		failed := ts.pass(ctx, t)
		if failed && !ts.controller.WakeEndsBackoff {
			pause = time.Until(t.due)
			continue
		}

		woken := t.awaitWake(ctx)
		if !woken && t.due.IsZero() {
			if retired := ts.retire(t); retired {
				return
			}
			woken = true
		}

		pause = 0
		if woken {
			pause = t.pauseAfterWake()
		}
	}
}

// pass calls Reconcile, and sets the time at which the next pass is due.
func (ts *tasks) pass(ctx context.Context, t *task) (failed bool) {
	early := time.Now().Before(t.due)
	wait.TryReceive(t.woken) // this pass sees all changes so far
	again, err := ts.controller.Reconcile(ctx, t.key)
	if err == nil {
		t.retry.Reset()
		t.due = time.Time{}
		if again > 0 {
			t.due = time.Now().Add(again)
		}
		return false
	}
	// An attempt that a wake-up has brought forward does not lengthen the pause. Otherwise a burst of changes would
	// raise it to its maximum within a moment.
	if !early || t.retry.Last == 0 {
		t.retry.Next()
	}
	t.due = time.Now().Add(max(t.retry.Last, minDelay))
	return true
}

// awaitWake waits for a wake-up until the next pass is due. If none is due, it only waits for an echo of the last one.
func (t *task) awaitWake(ctx context.Context) (woken bool) {
	began := time.Now()
	limit := echoTime
	if !t.due.IsZero() {
		limit = time.Until(t.due)
	}
	select {
	case <-t.woken:
		woken = true
	case <-time.After(limit):
	case <-ctx.Done():
	}
	if time.Since(began) >= echoTime {
		t.delay.Reset()
	}
	return woken
}

// pauseAfterWake returns the time until the pass that a wake-up asks for. A wake-up never postpones a pass that is due.
func (t *task) pauseAfterWake() time.Duration {
	pause := t.delay.Next()
	if t.due.IsZero() {
		return pause
	}
	return min(pause, time.Until(t.due))
}

// retire forgets an idle key, unless a wake-up has just arrived.
func (ts *tasks) retire(t *task) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if len(t.woken) > 0 {
		return false
	}
	delete(ts.active, t.key)
	return true
}
