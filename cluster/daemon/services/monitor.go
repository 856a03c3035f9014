package services

import (
	"context"
	"sync"
	"time"

	"mars/cluster/plan"
	"mars/internal/sys/wait"
)

// firstRetest is the shortest pause after a test that has not passed. It doubles up to the usual interval.
const firstRetest = 500 * time.Millisecond

// faultTimer measures for how long a health test has failed. Only results advance it, so one failure never lasts.
type faultTimer struct {
	text   string
	since  time.Time // of the first failure in a row that counts; zero: none
	lasted time.Duration
}

// note takes the result of a test. An excused failure is reported, but its time begins again.
func (f *faultTimer) note(text string, excused bool) {
	f.text = text
	if text == "" || excused {
		f.since = time.Time{}
		return
	}
	if f.since.IsZero() {
		f.since = time.Now()
	}
	f.lasted = time.Since(f.since)
}

func (f *faultTimer) fault(after time.Duration) plan.ServiceFault {
	return plan.ServiceFault{Text: f.text, Lasts: !f.since.IsZero() && f.lasted >= after}
}

// verdict is the result of one run of a test.
type verdict struct {
	fault    string
	excused  bool   // the fault can have a cause outside of the tested part
	notReady bool   // the application is alive, but serves no clients
	unusable bool   // the test could not be run
	full     string // see MountHealth
}

func (v verdict) passes() bool { return v.fault == "" && !v.unusable }

// findings is what the runs of a test have shown so far.
type findings struct {
	last      verdict
	timer     faultTimer // of the faults that a restart may repair
	outage    faultTimer // also of an application that is not ready
	hasPassed bool
}

// monitor repeats a test that can hang, in a goroutine of its own.
type monitor struct {
	test     func(context.Context, Target) verdict
	interval func(Target) time.Duration
	changed  func() // wakes the runner
	wg       sync.WaitGroup

	mu     sync.Mutex
	cancel context.CancelFunc // nil: it does not run
	target Target
	findings
}

// follow lets the test run for a target, and returns its findings so far.
func (m *monitor) follow(ctx context.Context, t Target) findings {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cancel != nil && t.Wish.Equal(m.target.Wish) && t.After == m.target.After {
		return m.findings
	}
	m.halt()
	ctx, m.cancel = context.WithCancel(ctx)
	m.target = t
	m.wg.Go(func() { m.run(ctx, t) })
	return m.findings
}

// reset ends the test, and forgets its findings.
func (m *monitor) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.halt()
	m.findings = findings{}
}

// halt does not wait for the test. The caller holds mu.
func (m *monitor) halt() {
	if m.cancel != nil {
		m.cancel()
		m.cancel = nil
	}
}

func (m *monitor) run(ctx context.Context, t Target) {
	interval := m.interval(t)
	retest := wait.Backoff{Min: min(firstRetest, interval), Max: interval}
	for ctx.Err() == nil {
		v := m.test(ctx, t)
		m.note(ctx, v, t.After)
		if v.passes() {
			retest.Reset()
			_ = wait.Sleep(ctx, interval) // the loop sees the end of ctx
		} else {
			_ = retest.Sleep(ctx)
		}
	}
}

func (m *monitor) note(ctx context.Context, v verdict, after time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	before := m.findings
	m.last = v
	m.hasPassed = m.hasPassed || v.passes()
	m.timer.note(v.fault, v.excused || v.notReady)
	m.outage.note(v.fault, v.excused && m.hasPassed)
	if v != before.last || m.hasPassed != before.hasPassed || m.timer.fault(after) != before.timer.fault(after) {
		m.changed()
	}
}
