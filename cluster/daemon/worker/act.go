package worker

import (
	"context"
	"fmt"

	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// act executes one action. Actions that wait for the disk or the log run in the background, one at a time. The others
// run here; of them only StopFetch can block, until the copy is synced.
func (w *Worker) act(s *symlinktree.Snapshot, a plan.Action) {
	if plan.IsWork(a) {
		w.Log.Debug("step", logkey.Action, a.String())
	}
	for _, p := range w.parts {
		background, handled := p.Execute(s, a)
		if background != nil {
			w.begin(a.String(), background)
		}
		if handled {
			return
		}
	}
	if name, f := w.transitionFor(a); f != nil {
		w.begin(name, f)
	} else if err := w.executeNow(a); err != nil {
		w.Log.Error("failed", logkey.Action, a.String(), logkey.Err, err)
	}
}

// transitionFor returns the background step of an action and its name; nil if executeNow executes the action.
func (w *Worker) transitionFor(a plan.Action) (name string, f replica.Transition) {
	only := func(f func() error) replica.Transition {
		return func(context.Context) (func(), error) { return nil, f() }
	}
	name = a.String()
	switch a := a.(type) {
	case plan.Attach:
		f = w.attach
	case plan.Detach:
		f = w.detach
	case plan.Recover:
		name, f = "recover", func(ctx context.Context) (func(), error) { return w.own.RecoverLog(ctx, a) }
	case plan.ScanLogs:
		name, f = "recover", func(ctx context.Context) (func(), error) { return w.own.ScanLogs(ctx, a) }
	case plan.Replay:
		f = func(ctx context.Context) (func(), error) {
			err := w.switcher.SetReplay(ctx, a.On)
			return func() { w.step.pausing = !a.On && err != nil }, exceptDiskFailure(err)
		}
	case plan.NextLog:
		f = only(func() error { return w.switcher.NextLog(a.Log) })
	case plan.SkipGap:
		f = func(ctx context.Context) (func(), error) { return nil, w.switcher.SkipGap(ctx, a.Log) }
	case plan.StartLogging:
		w.step.becomingPrimary = true
		f = func(context.Context) (func(), error) { return w.switcher.StartLogging(a.Log) }
	case plan.Demote:
		f = w.demote
		if w.Devices.Leaves() {
			name, f = "leave", w.detachKeepingDevice
		}
	case plan.Rotate:
		f = only(func() error { return w.switcher.Rotate(a.Log) })
	case plan.ReplaceRemoved:
		f = func(ctx context.Context) (func(), error) { return w.switcher.ReplaceRemoved(ctx, a.Log) }
	case plan.BypassLog:
		w.step.bypassing = true
		f = func(ctx context.Context) (func(), error) { return nil, w.switcher.BypassLog(ctx, a.Log) }
	case plan.StartOver:
		f = func(ctx context.Context) (func(), error) { return w.startOver(ctx, a) }
	case plan.RefetchTail:
		f = w.logs.RefetchTail(a)
	case plan.GiveUpTail:
		f = w.logs.GiveUpTail(a)
	case plan.Rewrite:
		f = func(context.Context) (func(), error) { return w.logs.RewriteCopy(a.Log), nil }
	case plan.Resize:
		f = func(ctx context.Context) (func(), error) { return w.resizer.Resize(ctx, a.Size), nil }
	case plan.Reshape:
		name, f = "reshape", w.resizer.Reshape(a)
	case plan.LogLayout:
		f = w.resizer.LogLayout
	case plan.PublishLayout:
		f = only(func() error { return w.resizer.PublishLayout(a.Log, w.switcher.Rotate) })
	case plan.RemoveLeftoverDevice:
		f = w.Devices.RemoveLeftover
	}
	return name, f
}

// executeNow executes an action that needs no background step.
func (w *Worker) executeNow(a plan.Action) error {
	switch a := a.(type) {
	case plan.Purge:
		return w.logs.Purge(a)
	case plan.Discard:
		return w.logs.Discard(a)
	case plan.RestartSync:
		return w.restartSync()
	case plan.StartWriteback:
		w.Engine().StartWritebackIfIdle()
	case plan.Export:
		w.openExport()
	case plan.PublishSize:
		return w.resizer.PublishSize(a)
	case plan.MarkZeroed:
		return w.resizer.MarkZeroed(a.Size)
	case plan.MarkTailSynced:
		return w.resizer.MarkTailSynced(a.Size)
	case plan.InvalidateTail:
		w.Log.Warn("a part of the replica is not known to have the content of the primary: comparing it", "from", a.From)
		show(w, schema.SyncStatus, a.From)
	case plan.Relink:
		w.versions.Relink(a)
	case plan.Redesignate:
		return w.redesignate()
	case plan.EmptyCopy:
		w.Fetcher.Stop()
		defer w.Wake()
		if chain := w.Chain(); chain != nil {
			return chain.AppendRaw(a.Log, 0, nil)
		}
	default:
		panic(fmt.Sprintf("no executor for %T", a))
	}
	return nil
}
