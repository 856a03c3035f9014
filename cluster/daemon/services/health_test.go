package services

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/internal/sys/wait"
)

var testTarget = Target{
	Wish: service.Local{
		Units: []string{"app.service"},
		Check: service.Check{Name: "app", Every: 5 * time.Second, Timeout: 10 * time.Second, RestartTimeout: 5 * time.Minute},
	},
	After: 30 * time.Second,
}

// testResults is what the health tests find. The zero value is a healthy service.
type testResults struct {
	mounts       MountHealth
	checkErr     error
	checkHangs   bool
	frozen, held bool
	busy         bool // the device answers requests
}

type fakeTests struct {
	mu       sync.Mutex
	results  testResults
	requests int64
}

func (f *fakeTests) set(results testResults) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.results = results
}

func (f *fakeTests) get() testResults {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.results
}

func (f *fakeTests) TestMounts(context.Context) MountHealth { return f.get().mounts }
func (f *fakeTests) IsFrozen(context.Context) bool          { return f.get().frozen }

func (f *fakeTests) Check(ctx context.Context, t Target) error {
	if !f.get().checkHangs {
		return f.get().checkErr
	}
	return errors.Join(errors.New("no answer"), wait.Sleep(ctx, t.Wish.Check.Timeout))
}

func (f *fakeTests) sampleRequests() requestState {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.results.busy {
		f.requests++
	}
	return requestState{held: f.results.held, done: f.requests}
}

func running(invocation string) *plan.ServiceState {
	return &plan.ServiceState{AllUp: true, AnyUp: true, Mounted: true, Invocations: invocation}
}

func TestFaultCountsWhenItLasts(t *testing.T) {
	hanging := MountHealth{Fault: "no answer", Hangs: true}
	refused := errors.New("refused")
	for name, c := range map[string]struct {
		results  testResults
		network  string
		reported bool
		counts   bool
	}{
		"no carrier":             {network: "no carrier", reported: true, counts: true},
		"shut down":              {results: testResults{mounts: MountHealth{Fault: "shut down"}, busy: true}, reported: true, counts: true},
		"a hanging file system":  {results: testResults{mounts: hanging}, reported: true, counts: true},
		"an overloaded one":      {results: testResults{mounts: hanging, busy: true}, reported: true},
		"one that marsd holds":   {results: testResults{mounts: hanging, held: true}, reported: true},
		"a full one":             {results: testResults{mounts: MountHealth{Full: "/srv"}}},
		"a failing check":        {results: testResults{checkErr: refused}, reported: true, counts: true},
		"a hanging check":        {results: testResults{checkHangs: true}, reported: true, counts: true},
		"marsd holds its FLUSH":  {results: testResults{checkHangs: true, held: true}, reported: true},
		"it is frozen":           {results: testResults{checkHangs: true, frozen: true}, reported: true},
		"it is not ready":        {results: testResults{checkErr: service.ErrNotReady}, reported: true},
		"the program is missing": {results: testResults{checkErr: service.ErrCheckUnusable}},
	} {
		t.Run(name, func(t *testing.T) {
			withRunner(t, func(t *testing.T, r *runner, m *shownState) {
				expect := func(when string, reported, counts bool) {
					t.Helper()
					f := r.facts()
					lasts := f.Health.Network.Lasts || (f.Health.Defect() != "" && f.Failure.Count == 1)
					if (f.Health.Fault() != "") != reported || lasts != counts || (!counts && f.Failure.Count > 0) {
						t.Errorf("%s: %+v with %+v", when, f.Health, f.Failure)
					}
				}
				faulty := running("1")
				faulty.NetworkFault = c.network
				for range 3 {
					m.set(testResults{})
					m.showFor(20*time.Second, running("1"))
					expect("without the fault", false, false)
					m.set(c.results)
					m.showFor(testTarget.After-time.Second, faulty)
					expect("in a brief fault", c.reported, false)
				}
				m.showFor(testTarget.After, faulty)
				expect("in a lasting fault", c.reported, c.counts)
			})
		})
	}
}

// A crash recovery can take hours, also after a restart by an administrator.
func TestCheckCountsAfterFirstSuccess(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, m *shownState) {
		for _, invocation := range []string{"1", "2"} {
			m.set(testResults{checkHangs: true})
			m.showFor(time.Hour, running(invocation))
			if f := r.facts(); !f.Health.CheckPending || f.Health.Check.Text == "" || f.Health.Check.Lasts || f.Failure.Count > 0 || !f.Health.NotReady {
				t.Errorf("in the recovery %s: %+v", invocation, f)
			}
			m.set(testResults{})
			m.showFor(time.Minute, running(invocation))
			if h := r.facts().Health; h != (plan.ServiceHealth{}) {
				t.Errorf("after the recovery %s: %+v", invocation, h)
			}
		}
	})
}

// The time that marsd needs to find a hang is no healthy run, or the service would be restarted in place for ever.
func TestRepeatedHangsAddUp(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, m *shownState) {
		for range 3 {
			m.set(testResults{})
			r.begin(step{name: plan.StepStart, do: func(context.Context) error { return nil }})
			m.showFor(provenAfter/2, running("1"))
			m.set(testResults{checkHangs: true})
			m.showFor(2*time.Minute, running("1"))
		}
		if got := r.facts().Failure; got.Count != 3 {
			t.Errorf("after three hangs: %+v", got)
		}
	})
}

func restartStep() step {
	return step{name: plan.StepStart, do: func(context.Context) error { return nil }, isRestart: true}
}

func TestHangAfterRestartFailsAtTheLimit(t *testing.T) {
	limit := testTarget.Wish.Check.RestartTimeout
	for _, by := range []string{"marsd", "systemd"} {
		t.Run(by, func(t *testing.T) {
			withRunner(t, func(t *testing.T, r *runner, m *shownState) {
				before, after := running("1"), running("2")
				before.Restarts = map[string]int{"app.service": 0}
				m.showFor(time.Minute, before)
				m.set(testResults{checkHangs: true})
				if by == "marsd" {
					r.begin(restartStep())
				} else {
					after.Restarts = map[string]int{"app.service": 1}
				}
				m.showFor(limit, after)
				if f := r.facts(); !f.Health.NotReady || f.Health.Defect() != "" {
					t.Errorf("before the limit: %+v", f)
				}
				m.showFor(time.Minute, after)
				if f := r.facts(); f.Health.Defect() == "" || f.Failure.Count != plan.MaxServiceAttempts {
					t.Errorf("after the limit: %+v", f)
				}
				m.set(testResults{}) // no standby has taken it, and the recovery ends
				m.showFor(2*provenAfter, after)
				if f := r.facts(); f.Health != (plan.ServiceHealth{}) || f.Failure.Count > 0 {
					t.Errorf("after a late success: %+v", f)
				}
			})
		})
	}
}

// A limit would let a long crash recovery begin again and again.
func TestRecoveryAfterRestartHasNoLimit(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, m *shownState) {
		m.set(testResults{checkErr: service.ErrNotReady})
		r.begin(restartStep())
		m.showFor(service.NotReadyLimit-time.Second, running("1"))
		if h := r.facts().Health; h.NotReady || h.Fault() == "" {
			t.Errorf("at first: %+v", h)
		}
		for _, c := range []struct {
			results testResults
			lasts   time.Duration
		}{
			{testResults{checkErr: service.ErrNotReady}, time.Hour},
			{testResults{checkHangs: true}, time.Minute}, // the time before does not count for the limit
		} {
			m.set(c.results)
			m.showFor(c.lasts, running("1"))
			if f := r.facts(); !f.Health.NotReady || f.Health.Defect() != "" || f.Failure.Count > 0 {
				t.Errorf("with %+v: %+v", c.results, f)
			}
		}
	})
}
