package services

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

const (
	settleTime  = 2 * time.Second // see plan.ServiceFacts.StaysUp
	provenAfter = time.Minute     // a service that is healthy for so long has overcome its failed starts

	lookInterval     = 3 * time.Second
	settlingInterval = time.Second

	lookLimit = 30 * time.Second
	stepLimit = time.Hour // the units have their own limits, and a database can recover for long

	toleratedLooks = 2 // this many polls may fail in a row unreported, as during an upgrade of systemd
)

// step is one change to the service on this machine, such as its start or its stop.
type step struct {
	name plan.ServiceStep
	mode plan.StopMode
	do   func(context.Context) error

	isRestart bool // the start follows a failure
}

// replaces reports whether the step cancels another one.
func (s *step) replaces(other *step) bool {
	if s.name != plan.StepStop {
		return false
	}
	return other.name != plan.StepStop || s.mode > other.mode
}

// runner carries out one step at a time. In between it polls the state of the service on the machine; each poll is
// called a look.
type runner struct {
	machine Steps
	health  *health
	log     *slog.Logger
	changed func() // wakes the worker
	due     chan struct{}

	mu           sync.Mutex
	target       Target
	step         *step              // runs or is about to; nil: none
	interrupt    context.CancelFunc // ends the present step or look
	state        plan.ServiceState
	fresh        bool // state was polled after the last step and the last change of target
	failedLooks  int  // in a row
	runningSince time.Time
	healthySince time.Time
	staysUp      bool
	results      plan.ServiceHealth // as of the last look
	paused       bool               // likewise
	pause        pause
	failures     failures
}

func newRunner(m Steps, h *health, t Target, log *slog.Logger, changed func()) *runner {
	r := &runner{machine: m, health: h, target: t, log: log, changed: changed, due: make(chan struct{}, 1), interrupt: func() {}}
	h.notify(func() { wait.TrySend(r.due) })
	return r
}

// aimAt sets the desired state of the service, against which the next polls check the machine.
func (r *runner) aimAt(t Target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.equal(r.target) {
		return
	}
	if !t.Wish.Equal(r.target.Wish) {
		r.failures.clearAll()
		r.endPause()
	}
	r.target = t
	r.fresh = false
	wait.TrySend(r.due)
}

// begin starts a step. It does nothing while one runs that s does not replace.
func (r *runner) begin(s step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.step != nil && !s.replaces(r.step) {
		return
	}
	r.interrupt()
	if s.name == plan.StepStart || s.name == plan.StepStop {
		r.health.reset()
		r.health.noteStart(s.isRestart)
		r.endPause()
	}
	r.step = &s
	r.fresh = false
	wait.TrySend(r.due)
	r.changed()
}

// forget clears the failures of all steps, and ends a pause.
func (r *runner) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures.clearAll()
	r.endPause()
	r.changed()
}

// retryStart grants new attempts to start the service.
func (r *runner) retryStart() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures.clear(plan.StepStart)
}

// endPause needs mu.
func (r *runner) endPause() {
	r.pause.end()
	r.paused = false
}

func (r *runner) facts() plan.ServiceFacts {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := plan.ServiceFacts{
		Spec: r.target.Wish, Template: r.target.Template,
		Fresh: r.fresh, ServiceState: r.state, StaysUp: r.staysUp, Failure: r.failures.last(),
		Health: r.results, Paused: r.paused,
	}
	if r.step != nil {
		f.Step = r.step.name
	}
	return f
}

func (r *runner) run(ctx context.Context) {
	defer r.health.wait()
	for ctx.Err() == nil {
		if stepped := r.work(ctx); stepped {
			continue
		}
		select {
		case <-ctx.Done():
		case <-r.due:
		case <-r.nextLook():
		}
	}
}

// work carries out the due step, or else looks at the machine.
func (r *runner) work(lifetime context.Context) (stepped bool) {
	ctx, cancel := context.WithCancel(lifetime)
	defer cancel()
	r.mu.Lock()
	wait.TryReceive(r.due)
	r.interrupt = cancel
	s := r.step
	t := r.target
	r.mu.Unlock()

	if s == nil {
		r.look(ctx, lifetime, t)
		return false
	}
	r.carryOut(ctx, s)
	return true
}

// nextLook lets all resources look at the same time, so that they can share one query to systemd.
func (r *runner) nextLook() <-chan time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fresh && isGone(r.target, r.state) {
		return nil
	}
	timesFault := r.results.Network.Text != "" && (r.state.AnyUp || !r.results.Network.Lasts)
	if timesFault || (r.state.AllUp && !r.staysUp) {
		return time.After(settlingInterval)
	}
	return time.After(lookInterval - time.Duration(time.Now().UnixNano())%lookInterval)
}

// isGone reports whether there is no service, and the machine has nothing of a former one.
func isGone(t Target, s plan.ServiceState) bool {
	return t.isZero() && s.Prepared && !s.AnyUp && !s.StartRecorded && len(s.Formatting) == 0
}

func (r *runner) carryOut(ctx context.Context, s *step) {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	log := r.log.With(logkey.Action, "service: "+string(s.name))
	log.Info("begin")
	err := s.do(ctx)

	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	r.step = nil
	if s.name == plan.StepStart {
		r.runningSince = time.Now()
		r.healthySince = time.Now()
		r.pause = pause{}
	}
	r.failures.noteResult(s.name, err)
	if err != nil {
		log.Error("failed", logkey.Err, err)
	} else {
		log.Info("done")
	}
}

// look polls the machine. The health tests that it begins last for the lifetime of the runner.
func (r *runner) look(ctx, lifetime context.Context, t Target) {
	limited, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	state, err := r.machine.Look(limited, t)

	r.mu.Lock()
	defer r.mu.Unlock()
	if ctx.Err() != nil || !t.equal(r.target) {
		return
	}
	if err == nil {
		r.failedLooks = 0
		r.note(state, r.health.assess(lifetime, t, state))
		return
	}
	r.failedLooks++
	if r.failedLooks > toleratedLooks { // the last state stays, so that a machine without answers starts and stops nothing
		state = r.state
		state.Obstacles = []service.Obstacle{{Kind: service.Missing, Text: err.Error()}}
		r.note(state, r.results)
	}
}

// note stores the result of a look. The caller holds mu.
func (r *runner) note(state plan.ServiceState, results plan.ServiceHealth) {
	restarted := restartedUnit(r.state, state)
	if !state.AllUp || !r.state.AllUp || restarted != "" {
		r.runningSince = time.Now()
		r.healthySince = time.Now()
	}
	if results.Fault() != "" || results.CheckPending {
		r.healthySince = time.Now()
	}
	staysUp := state.AllUp && time.Since(r.runningSince) >= settleTime
	r.pause.note(state.StoppedUnit != "")
	paused := r.pause.lasts()

	failuresBefore := r.failures.last().Count
	if time.Since(r.healthySince) >= provenAfter {
		r.failures.clear(plan.StepStart)
	}
	if !state.ShutsDown && r.target.Template == "" {
		if restarted != "" {
			r.failures.noteRestart(restarted)
			r.health.noteStart(true)
		}
		if results.CheckPending && results.Check.Lasts {
			r.failures.noteVainRestart(results.Check.Text)
		}
		died := state.Died
		if paused {
			died = ""
		}
		r.failures.noteDeath(cmp.Or(results.Defect(), died))
	}

	sameVerdicts := staysUp == r.staysUp && paused == r.paused && results == r.results && r.failures.last().Count == failuresBefore
	if !r.fresh || !sameVerdicts || !reflect.DeepEqual(state, r.state) {
		r.changed()
	}
	r.state = state
	r.results = results
	r.staysUp = staysUp
	r.paused = paused
	r.fresh = true
}

// restartedUnit returns a unit that systemd has restarted between two looks; "" if there is none.
func restartedUnit(before, after plan.ServiceState) string {
	for _, unit := range slices.Sorted(maps.Keys(before.Restarts)) {
		if after.Restarts[unit] > before.Restarts[unit] {
			return unit
		}
	}
	return ""
}
