package device

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/internal/writeback"
)

const (
	trickleStep = 250 * time.Millisecond // between two writes of a trickle
	promptPause = 200 * time.Millisecond // starts a cycle without batching
	pollStep    = 10 * time.Millisecond
)

// trickleWorld is a primary in fake time.
type trickleWorld struct {
	*world
	t *testing.T
	r *rand.Rand
}

func inTrickleWorld(t *testing.T, age time.Duration, test func(w trickleWorld)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1<<20, nil, func(c *EngineConfig) { c.WritebackAge, c.SyncInterval = age, 20*time.Millisecond })
		w.primary()
		test(trickleWorld{w, t, rand.New(rand.NewPCG(7, 7))})
	})
}

// trickle writes with pauses for a duration, and returns the number of cycles.
func (w trickleWorld) trickle(duration time.Duration, pause func() time.Duration) int64 {
	before := w.e.Counters().Cycles
	for begin := time.Now(); time.Since(begin) < duration; time.Sleep(pause()) {
		must(w.t, w.write4k(w.r))
	}
	return w.e.Counters().Cycles - before
}

func steadyPause() time.Duration { return trickleStep }

func (w trickleWorld) useUpBudget() { w.trickle(2*writeback.TrickleBudget, steadyPause) }

// writeAndPoll returns how long a write takes to reach the disk.
func (w trickleWorld) writeAndPoll() time.Duration {
	begin := time.Now()
	must(w.t, w.write4k(w.r))
	for w.e.Status().LogBacklog > 0 {
		time.Sleep(pollStep)
	}
	return time.Since(begin)
}

func (w trickleWorld) wantPrompt(when string) {
	w.t.Helper()
	if took := w.writeAndPoll(); took > promptPause+2*pollStep {
		w.t.Errorf("%s, a write has reached the disk after %v", when, took)
	}
}

func TestTrickleIsBatched(t *testing.T) {
	inTrickleWorld(t, 0, func(w trickleWorld) {
		w.useUpBudget()
		if cycles := w.trickle(time.Minute, steadyPause); cycles < 25 || cycles > 31 {
			w.t.Errorf("%d cycles in a minute, want one for each WritebackAge", cycles)
		}
		irregular := func() time.Duration { return time.Duration(w.r.ExpFloat64() * float64(trickleStep)) }
		if cycles := w.trickle(10*time.Minute, irregular); cycles > 540 { // half of the pauses that would start one
			w.t.Errorf("%d cycles in ten minutes of an irregular trickle", cycles)
		}
	})
}

func TestEndOfTrickle(t *testing.T) {
	inTrickleWorld(t, 0, func(w trickleWorld) {
		w.useUpBudget()
		if took := w.writeAndPoll(); took > writeback.BatchPause+2*pollStep {
			w.t.Errorf("the last write has reached the disk after %v", took)
		}
		time.Sleep(writeback.TrickleGap + pollStep)
		if w.e.wb.Batching() {
			w.t.Error("batching outlasts the trickle")
		}
		w.wantPrompt("after a trickle")
	})
}

func TestOccasionalWritesAreNotBatched(t *testing.T) {
	inTrickleWorld(t, 0, func(w trickleWorld) {
		for range 200 {
			w.wantPrompt("with pauses of seconds")
			time.Sleep(2 * time.Second)
		}
	})
}

// A script that waits for the disk after each write looks like a trickle, but gains nothing from batching.
func TestPollingScriptIsNotSlowedDown(t *testing.T) {
	inTrickleWorld(t, 0, func(w trickleWorld) {
		const writes = 500
		var took time.Duration
		for range writes {
			took += w.writeAndPoll()
		}
		if mean := took / writes; mean > promptPause*5/4 {
			w.t.Errorf("a write has reached the disk after %v on average", mean)
		}
	})
}

func TestSuspendBatching(t *testing.T) {
	inTrickleWorld(t, 0, func(w trickleWorld) {
		w.useUpBudget()
		w.e.wb.SuspendBatching()
		for begin := time.Now(); time.Since(begin) < writeback.PromptTime-time.Second; {
			w.wantPrompt("while batching is suspended")
		}
		w.trickle(2*time.Second, steadyPause)
		if !w.e.wb.Batching() {
			w.t.Error("batching has not resumed")
		}
	})
}

func TestBurstInTrickleIsNotBatched(t *testing.T) {
	inTrickleWorld(t, 0, func(w trickleWorld) {
		w.useUpBudget()
		for range writeback.TrickleBytes / 4096 {
			must(w.t, w.write4k(w.r))
		}
		w.wantPrompt("after a burst")
	})
}

func TestOtherWritebackAgeIsNotBatched(t *testing.T) {
	inTrickleWorld(t, 1900*time.Millisecond, func(w trickleWorld) {
		w.useUpBudget()
		w.wantPrompt("with another WritebackAge")
	})
}
