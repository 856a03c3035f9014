package worker

import (
	"time"

	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// Under load the engine and the links of all members report progress all the time, and each round publishes some more.
// Such changes share one round. They are delayed, but never dropped.

// Shortest times between the end of a round and the next one.
const (
	MinRound    = 10 * time.Millisecond
	engineRound = 50 * time.Millisecond  // if only the engine has changed
	SteadyRound = 100 * time.Millisecond // for the progress of a steady resource, unless Config.Publish is less
)

// SteadyAfter is how long after a transition or a change of the role a resource counts as steady. Until then the next
// step is likely to wait for progress, as in a handover or the replay of many short logs.
const SteadyAfter = time.Second

// IsProgress reports whether a link is one of those that change all the time while clients write.
func IsProgress(at schema.Place, e symlinktree.Entry) bool {
	if e.IsDeleted() {
		return false
	}
	switch at.Row {
	case schema.Version.Row, schema.Replay.Row, schema.Fetched.Row, schema.Lagging.Row, schema.Batching.Row:
		return true
	case schema.OpsRate.Row, schema.AmountRate.Row, schema.Backlog.Row, schema.InFlight.Row, schema.SyncWaiting.Row:
		return true
	case schema.ReplayCode.Row:
		code := schema.ReplayCode.Of(at.Res, at.Host).Parse(e.Value)
		return code.State == schema.Present && code.V.Code >= 0
	}
	return false
}

// NoteProgress wakes the worker, with a delay, after a checkpoint or a change for which IsProgress is true. It can be
// called from any goroutine.
func (w *Worker) NoteProgress() { wait.TrySend(w.schedule.progressed) }

// noteUnsteady notes after a round whether a transition runs, or the primary role is about to move.
func (w *Worker) noteUnsteady(s *symlinktree.Snapshot, f *plan.Facts) {
	primary := schema.Primary.Of(w.Res).Get(s)
	roleMoves := f.Current.Host != primary || schema.Serving.Of(w.Res, primary).Get(s).To != ""
	if w.step.name != "" || roleMoves || f.Closing {
		w.schedule.lastUnsteady = time.Now()
	}
}

// progressPause returns how long after a round the progress in links starts the next one.
func (w *Worker) progressPause() time.Duration {
	if time.Since(w.schedule.lastUnsteady) < SteadyAfter {
		return MinRound
	}
	if w.batchesProgress() {
		return BatchRound
	}
	return min(w.cfg.Publish, SteadyRound)
}

// enginePause returns how long after a round a change of the engine starts the next one.
func (w *Worker) enginePause() time.Duration {
	pause := max(engineRound, w.progressPause())
	if w.Devices.Exported() && w.Remote.IsPrimary() {
		return max(pause, w.cfg.Publish) // more rounds would publish nothing
	}
	return pause
}

// afterRound returns a channel that delivers when the last round is so long ago.
func (w *Worker) afterRound(pause time.Duration) <-chan time.Time {
	return time.After(pause - time.Since(w.schedule.lastRound))
}

// awaitChange waits until a change needs a round, it is time to poll, or the worker is cancelled. It reports whether a
// change was announced. After the first progress it does not listen for more, so a sync of the log wakes no goroutine.
func (w *Worker) awaitChange() (woken bool) {
	poll := time.After(w.pollInterval())
	engine, links := w.engineChanged(), w.schedule.progressed
	var engineDue, linksDue <-chan time.Time
	for {
		select {
		case <-engine:
			engine = nil
			engineDue = w.afterRound(w.enginePause())
			continue
		case <-links:
			links = nil
			linksDue = w.afterRound(w.progressPause())
			continue
		case <-poll:
			return engineDue != nil || linksDue != nil
		case <-engineDue:
		case <-linksDue:
		case <-w.Woken():
		case <-w.ctx.Done():
		case c := <-w.step.ready:
			w.complete(c)
		case f := <-w.calls:
			f()
		}
		return true
	}
}

func (w *Worker) engineChanged() <-chan struct{} {
	if e := w.Engine(); e != nil {
		return e.Changed()
	}
	return nil
}

// pace waits until the last round is MinRound ago, or a transition ends. The next round covers the changes meanwhile.
func (w *Worker) pace() {
	for time.Since(w.schedule.lastRound) < MinRound {
		select {
		case <-w.afterRound(MinRound):
		case <-w.Woken():
		case <-w.schedule.progressed:
		case c := <-w.step.ready:
			w.complete(c)
			return
		}
	}
}
