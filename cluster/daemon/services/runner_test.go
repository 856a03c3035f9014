package services

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/plan"
)

// shownState is a machine that shows what a test has stored; nil is an error.
type shownState struct {
	Steps
	fakeTests
	atomic.Pointer[plan.ServiceState]
}

func (m *shownState) Look(context.Context, Target) (plan.ServiceState, error) {
	if s := m.Load(); s != nil {
		return *s, nil
	}
	return plan.ServiceState{}, errors.New("no answer")
}

// showFor lets a span pass in a state.
func (m *shownState) showFor(d time.Duration, s *plan.ServiceState) {
	m.Store(s)
	synctest.Sleep(d)
}

func withRunner(t *testing.T, test func(*testing.T, *runner, *shownState)) {
	synctest.Test(t, func(t *testing.T) {
		m := new(shownState)
		m.Store(&plan.ServiceState{})
		r := newRunner(m, newHealth(m, m.sampleRequests, func() string { return "" }), testTarget, slog.New(slog.DiscardHandler), func() {})
		go r.run(t.Context())
		synctest.Wait()
		test(t, r, m)
	})
}

func TestOnlyStopCancelsAStep(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, _ *shownState) {
		var begun []int
		for i, s := range []step{
			{name: plan.StepStart}, {name: plan.StepGrow}, {name: plan.StepStop}, {name: plan.StepStop},
			{name: plan.StepStop, mode: plan.StopFencing}, {name: plan.StepStop, mode: plan.StopFencing}, {name: plan.StepStart},
		} {
			s.do = func(ctx context.Context) error {
				begun = append(begun, i)
				<-ctx.Done()
				return ctx.Err()
			}
			r.begin(s)
			synctest.Wait()
		}
		if want := []int{0, 2, 4}; !slices.Equal(begun, want) {
			t.Errorf("the steps %v have begun, want %v", begun, want)
		}
		if f := r.facts(); f.Fresh || f.Step != plan.StepStop || f.Failure.Count != 0 {
			t.Errorf("during the stop: %+v", f)
		}
	})
}

func TestEachDeathCountsOnce(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, m *shownState) {
		expect := func(when string, count int) {
			t.Helper()
			if got := r.facts().Failure; got.Count != count {
				t.Errorf("%s: %+v, want %d failures", when, got, count)
			}
		}
		m.showFor(time.Minute, &plan.ServiceState{Died: "stopped", ShutsDown: true})
		expect("in a shutdown", 0)
		dead := &plan.ServiceState{Died: "failed"}
		m.showFor(time.Minute, dead)
		expect("after a death", 1)
		r.begin(step{name: plan.StepStart, do: func(context.Context) error { return nil }})
		m.showFor(time.Minute, dead)
		expect("after a start that dies at once", 2)
		m.showFor(provenAfter/2, &plan.ServiceState{AllUp: true})
		expect("after a short run", 2)
		m.showFor(provenAfter, &plan.ServiceState{AllUp: true})
		expect("after a long run", 0)
	})
}

func TestSilentMachineKeepsItsState(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, m *shownState) {
		m.showFor(lookInterval, &plan.ServiceState{AllUp: true})
		if f := r.facts(); !f.AllUp || f.StaysUp {
			t.Errorf("at the first look: %+v", f)
		}
		m.showFor(time.Minute, nil)
		if f := r.facts(); !f.AllUp || len(f.Obstacles) != 1 {
			t.Errorf("without an answer: %+v", f)
		}
	})
}

func TestRestartsBySystemdCount(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, m *shownState) {
		restarted := func(times int) *plan.ServiceState {
			return &plan.ServiceState{AllUp: true, Restarts: map[string]int{"app.service": times}}
		}
		expect := func(when string, count int) {
			t.Helper()
			if got := r.facts().Failure; got.Count != count || got.Loops != (count > 0) {
				t.Errorf("%s: %+v, want %d restarts", when, got, count)
			}
		}
		m.showFor(lookInterval, restarted(7))
		expect("at the first look", 0)
		m.showFor(lookInterval, restarted(11))
		expect("after a burst", 1)
		m.showFor(lookInterval, &plan.ServiceState{Died: "failed", Restarts: restarted(11).Restarts})
		m.showFor(lookInterval, restarted(12))
		expect("after a death that a look has seen", 2)
		for times := 13; times < 16; times++ {
			m.showFor(lookInterval, restarted(times))
		}
		if age := r.facts().Failure.Age; age < 2*lookInterval {
			t.Errorf("the loop keeps the failure as young as %v", age)
		}
		m.showFor(provenAfter+lookInterval, restarted(15))
		expect("after a long run", 0)
	})
}

func TestStoppedUnitHasGracePeriod(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, m *shownState) {
		expect := func(when string, paused bool, failures int) {
			t.Helper()
			if f := r.facts(); f.Paused != paused || f.Failure.Count != failures {
				t.Errorf("%s: paused is %t with %+v", when, f.Paused, f.Failure)
			}
		}
		stopped := &plan.ServiceState{Died: "stopped", StoppedUnit: "app.service"}
		m.showFor(plan.ServiceStopGracePeriod-time.Second, stopped)
		expect("during an upgrade", true, 0)
		m.showFor(lookInterval, &plan.ServiceState{AllUp: true})
		expect("after it", false, 0)
		m.showFor(plan.ServiceStopGracePeriod+2*lookInterval, stopped)
		expect("after the grace period", false, 1)

		m.showFor(2*provenAfter, &plan.ServiceState{AllUp: true})
		m.showFor(time.Minute, stopped)
		expect("after the next stop", true, 0)
		r.forget()
		m.showFor(lookInterval, stopped)
		expect("after marsadm primary", false, 1)
	})
}
