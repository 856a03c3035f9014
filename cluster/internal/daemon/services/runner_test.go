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

	"mars/cluster/internal/model/service"
	"mars/cluster/internal/planning"
)

// shownState is a machine that shows what a test has stored; nil is an error.
type shownState struct {
	Steps
	atomic.Pointer[planning.ServiceState]
}

func (m *shownState) Look(context.Context, Target) (planning.ServiceState, error) {
	if s := m.Load(); s != nil {
		return *s, nil
	}
	return planning.ServiceState{}, errors.New("no answer")
}

// showFor lets a span pass in a state.
func (m *shownState) showFor(d time.Duration, s *planning.ServiceState) {
	m.Store(s)
	time.Sleep(d)
	synctest.Wait()
}

func withRunner(t *testing.T, test func(*testing.T, *runner, *shownState)) {
	synctest.Test(t, func(t *testing.T) {
		m := new(shownState)
		m.Store(&planning.ServiceState{})
		r := newRunner(m, Target{Wish: service.Local{Units: []string{"app.service"}}}, slog.New(slog.DiscardHandler), func() {})
		go r.run(t.Context())
		synctest.Wait()
		test(t, r, m)
	})
}

func TestOnlyStopCancelsAStep(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, _ *shownState) {
		var begun []int
		for i, s := range []step{
			{name: planning.StepStart}, {name: planning.StepGrow}, {name: planning.StepStop}, {name: planning.StepStop},
			{name: planning.StepStop, mode: planning.StopFencing}, {name: planning.StepStop, mode: planning.StopFencing}, {name: planning.StepStart},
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
		if f := r.facts(); f.Fresh || f.Step != planning.StepStop || f.Failure.Count != 0 {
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
		m.showFor(time.Minute, &planning.ServiceState{Died: "stopped", ShutsDown: true})
		expect("in a shutdown", 0)
		dead := &planning.ServiceState{Died: "failed"}
		m.showFor(time.Minute, dead)
		expect("after a death", 1)
		r.begin(step{name: planning.StepStart, do: func(context.Context) error { return nil }})
		m.showFor(time.Minute, dead)
		expect("after a start that dies at once", 2)
		m.showFor(provenAfter/2, &planning.ServiceState{AllUp: true})
		expect("after a short run", 2)
		m.showFor(provenAfter, &planning.ServiceState{AllUp: true})
		expect("after a long run", 0)
	})
}

func TestSilentMachineKeepsItsState(t *testing.T) {
	withRunner(t, func(t *testing.T, r *runner, m *shownState) {
		m.showFor(lookInterval, &planning.ServiceState{AllUp: true})
		if f := r.facts(); !f.AllUp || f.StaysUp {
			t.Errorf("at the first look: %+v", f)
		}
		m.showFor(time.Minute, nil)
		if f := r.facts(); !f.AllUp || len(f.Obstacles) != 1 {
			t.Errorf("without an answer: %+v", f)
		}
	})
}
