package disk

import (
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"mars/internal/sys/wait"
)

// This file gives a deadline to system calls that cannot be interrupted, so that a hanging disk does not block marsd.

// maxTick is the most by which a hang is noticed late. Ages are counted in ticks, so a pause of the process is no hang.
const maxTick = 500 * time.Millisecond

// watchdog watches calls of one kind. When one passes the deadline, it refuses further calls until all running ones have
// returned. So a late call never overtakes a newer one. It is safe for concurrent use.
type watchdog struct {
	Deadline func() time.Duration
	Overdue  func() error // returns the error of a hang
	// Progress, if not nil, returns a number that changes while the device works. The deadline counts from its last change.
	Progress func() uint64
	// Changed, if not nil, is called after a hang has begun or ended.
	Changed func()

	stalled atomic.Bool

	mu       sync.Mutex
	now      watchedCall         // sum of all ticks
	running  map[watchedCall]int // number of calls by their start
	ticking  bool
	progress uint64
	worked   watchedCall // when progress has changed
	hang     error       // nil: none
	overdue  chan struct{}
	closed   bool
	idle     wait.Signal
}

// watchedCall is the start of a running call.
type watchedCall time.Duration

// Begin registers a call that the present goroutine makes, and for which it may wait forever. End follows unless it fails.
func (w *watchdog) Begin() (watchedCall, error) {
	c, _, err := w.begin()
	return c, err
}

func (w *watchdog) begin() (c watchedCall, overdue <-chan struct{}, err error) {
	w.mu.Lock()
	switch {
	case w.hang != nil:
		err = w.hang
	case w.closed:
		err = fs.ErrClosed
	case w.overdue == nil:
		w.running = map[watchedCall]int{}
		w.overdue = make(chan struct{})
	}
	start := err == nil && !w.ticking
	if err == nil {
		c = w.now
		overdue = w.overdue
		w.ticking = true
		w.running[c]++
	}
	w.mu.Unlock()
	if start {
		w.schedule()
	}
	return c, overdue, err
}

// End notes that a call has returned.
func (w *watchdog) End(c watchedCall) {
	w.mu.Lock()
	w.running[c]--
	if w.running[c] == 0 {
		delete(w.running, c)
	}
	idle := len(w.running) == 0
	ended := idle && w.hang != nil
	if ended {
		w.hang, w.overdue = nil, nil
	}
	if idle && w.Stalled() {
		w.stalled.Store(false)
	}
	if idle && w.closed {
		w.idle.Fire()
	}
	w.mu.Unlock()
	if ended && w.Changed != nil {
		w.Changed()
	}
}

// watch makes a call in another goroutine, and waits until it returns or a hang begins. In that case call goes on, so it
// must use no memory that the caller uses again.
func watch[T any](w *watchdog, call func() (T, error)) (value T, err error) {
	c, overdue, err := w.begin()
	if err != nil {
		return value, err
	}
	result := &struct {
		value T
		err   error
		done  chan struct{}
	}{done: make(chan struct{})}
	go func() {
		result.value, result.err = call()
		w.End(c)
		close(result.done)
	}()
	select {
	case <-result.done:
		return result.value, result.err
	case <-overdue:
		return value, w.Overdue()
	}
}

// Run makes a call that returns no value, in the same way as Do.
func (w *watchdog) Run(call func() error) error {
	_, err := watch(w, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// Stalled reports whether a call has had no answer for a whole tick. It is true during a hang, and takes no lock.
func (w *watchdog) Stalled() bool { return w.stalled.Load() }

// Hang returns the error of the present hang; nil if there is none.
func (w *watchdog) Hang() error {
	if !w.Stalled() {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hang
}

// Close refuses further calls, and waits for the running ones without a limit.
func (w *watchdog) Close() {
	w.mu.Lock()
	w.closed = true
	idle, busy := w.idle.Wait(), len(w.running) > 0
	w.mu.Unlock()
	if busy {
		<-idle
	}
}

func (w *watchdog) schedule() {
	tick := min(w.Deadline()/8, maxTick)
	time.AfterFunc(tick, func() {
		switch again, overdue := w.advance(tick, w.Deadline()); {
		case again:
			w.schedule()
		case overdue != nil:
			if w.Changed != nil {
				w.Changed()
			}
			close(overdue)
		}
	})
}

// advance counts a tick, and reports whether another one is needed. If a hang begins, it returns the channel to close.
func (w *watchdog) advance(tick, deadline time.Duration) (again bool, overdue chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	oldest := w.now
	for c := range w.running {
		oldest = min(oldest, c)
	}
	if oldest < w.now && w.Progress != nil {
		if n := w.Progress(); n != w.progress {
			w.progress, w.worked = n, w.now
		}
	}
	silence := time.Duration(w.now - max(oldest, w.worked))
	w.stalled.Store(silence > 0)
	if silence >= deadline {
		w.hang = w.Overdue()
		overdue = w.overdue
	}
	w.now += watchedCall(tick)
	w.ticking = len(w.running) > 0 && w.hang == nil
	return w.ticking, overdue
}
