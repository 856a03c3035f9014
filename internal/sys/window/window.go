// Package window uses the full bandwidth of a WAN despite its latency: a transfer runs many requests at a time, and
// takes their results in order.
//
// # Guarantees
//
// The jobs of all windows of a Budget hold at most its bytes, plus one job for each window. That job needs no budget,
// so a transfer that hangs cannot stop another one, and a job can start jobs in another window.
//
// A window runs about as many bytes as it completes in a second. So a slow network, a traffic limit or a slow disk gets
// few requests at a time. Only the sender can tell a slow network from slow connections, so it can ask for more: see
// Widen.
//
// # Non-guarantees
//
// A window repeats no job. After an error, the transfer continues with a new window after its last commit.
package window

import (
	"context"
	"sync"
	"time"

	"mars/internal/sys/wait"
)

const (
	// MaxJobs is the most jobs of a window that run. With 1 MiB each and a round trip of 150 ms, they carry 2.6 Gbit/s.
	MaxJobs = 48
	// NodeBytes is the size of the Budget of a node.
	NodeBytes = 64 << 20

	minCharge  = 1 << 20     // least bytes that a job takes of a Budget, which thus also bounds the connections
	firstBytes = 4 << 20     // run before the first job has ended
	smoothing  = 4           // the window averages the estimates of so many jobs, because connections differ in speed
	horizon    = time.Second // intended duration of a job
	maxHorizon = 3 * horizon // at a very high latency
)

// Budget bounds the memory of all transfers of a node. It is safe for concurrent use.
type Budget struct {
	mu      sync.Mutex // also guards the windows
	free    int64
	changed wait.Signal
}

// NewBudget returns a Budget of that many bytes.
func NewBudget(bytes int64) *Budget { return &Budget{free: bytes} }

// Job is one request of a transfer.
type Job struct {
	// Bytes is the memory that the job holds from the start of Run to the end of Commit.
	Bytes int64
	// FreesEarly says that the job holds that memory only during Run.
	FreesEarly bool
	// Run makes the request, at the same time as other jobs. It may be nil.
	Run func(context.Context) error
	// Commit is called after Run, and after Commit of all earlier jobs, unless the window has failed. It may be nil.
	Commit func() error
}

// Window runs the jobs of one transfer. One goroutine at a time calls its methods.
type Window struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	budget *Budget
	depth  int
	last   chan struct{} // closed when the latest job has ended

	open         int  // jobs that are not committed
	hasFreeJob   bool // one of them holds memory without a charge
	running      int  // jobs whose Run has not returned
	runningBytes int64
	allowedBytes int64
	maxGrowth    int64         // of allowedBytes for each job: many new connections at once overflow the queue of a network path
	fastest      time.Duration // shortest Run so far
}

// New returns a window with at most depth jobs that are not committed. With a nil budget it has NodeBytes for itself.
// Wait has to follow.
func New(ctx context.Context, budget *Budget, depth int) *Window {
	if budget == nil {
		budget = NewBudget(NodeBytes)
	}
	w := &Window{budget: budget, depth: depth, allowedBytes: firstBytes, maxGrowth: firstBytes / 2, last: make(chan struct{})}
	w.ctx, w.cancel = context.WithCancelCause(context.WithValue(ctx, windowKey{}, w))
	close(w.last)
	return w
}

// windowKey is the key of the Window in the context of its jobs.
type windowKey struct{}

// Widen lets the window of the job with that context run one more job than now. The sender has reported that the
// connection of this job is slower than the network path. For other contexts it does nothing.
func Widen(ctx context.Context) {
	if w, ok := ctx.Value(windowKey{}).(*Window); ok {
		w.budget.change(func() { w.allowedBytes = max(w.allowedBytes, w.runningBytes+1) })
	}
}

// StartWith sets how many bytes a new window runs at first. Each job that ends can add twice as many.
func (w *Window) StartWith(bytes int64) { w.allowedBytes, w.maxGrowth = bytes, 2*bytes }

// Go waits until the window has room, and starts a job. After a job has failed or the context has ended, it starts
// nothing and returns that error.
func (w *Window) Go(j Job) error {
	for w.ctx.Err() == nil {
		changed := w.budget.changed.Wait()
		if t, ok := w.admit(j.Bytes); ok {
			previous, ended := w.last, make(chan struct{})
			w.last = ended
			go func() {
				defer close(ended)
				w.run(j, t, previous)
			}()
			return nil
		}
		_ = wait.For(w.ctx, changed) // the loop checks the context
	}
	return context.Cause(w.ctx)
}

// Wait returns when all jobs have ended, with the first error. The window takes no further job.
func (w *Window) Wait() error {
	<-w.last
	defer w.cancel(nil)
	return context.Cause(w.ctx)
}

// ticket describes the start of a job.
type ticket struct {
	charge       int64 // taken from the budget
	runningBytes int64 // of the window, with this job
}

func (w *Window) admit(bytes int64) (t ticket, ok bool) {
	b := w.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if w.hasFreeJob {
		t.charge = max(bytes, minCharge)
	}
	tooManyJobs := w.open >= w.depth || w.running >= MaxJobs
	tooManyBytes := w.running > 0 && w.runningBytes >= w.allowedBytes
	if tooManyJobs || tooManyBytes || t.charge > b.free {
		return t, false
	}
	b.free -= t.charge
	w.open++
	w.hasFreeJob = true
	w.running++
	w.runningBytes += bytes
	t.runningBytes = w.runningBytes
	return t, true
}

func (w *Window) run(j Job, t ticket, previous <-chan struct{}) {
	begin := time.Now()
	if j.Run != nil {
		w.fail(j.Run(w.ctx))
	}
	w.budget.change(func() {
		if j.Run != nil && j.Bytes > 0 {
			w.adapt(max(t.runningBytes, w.runningBytes), max(time.Since(begin), time.Millisecond))
		}
		w.running--
		w.runningBytes -= j.Bytes
		if j.FreesEarly {
			w.refund(t)
		}
	})
	<-previous
	if j.Commit != nil && w.ctx.Err() == nil {
		w.fail(j.Commit())
	}
	w.budget.change(func() {
		w.open--
		if !j.FreesEarly {
			w.refund(t)
		}
	})
}

// refund returns the memory of a job to the budget.
func (w *Window) refund(t ticket) {
	w.budget.free += t.charge
	w.hasFreeJob = w.hasFreeJob && t.charge > 0
}

// adapt sets how many bytes may run, after a job has taken some time while that many bytes ran. Their quotient is the
// rate of the transfer (Little's law). At a very high latency the horizon is two round trips.
func (w *Window) adapt(bytes int64, took time.Duration) {
	if w.fastest == 0 || took < w.fastest {
		w.fastest = took
	}
	carried := int64(float64(bytes) * float64(min(max(horizon, 2*w.fastest), maxHorizon)) / float64(took))
	w.allowedBytes += min((carried-w.allowedBytes)/int64(min(w.running, smoothing)), w.maxGrowth)
}

func (w *Window) fail(err error) {
	if err != nil {
		w.cancel(err)
	}
}

// change calls f with the lock, and wakes the windows that wait for room.
func (b *Budget) change(f func()) {
	b.mu.Lock()
	f()
	b.mu.Unlock()
	b.changed.Fire()
}
