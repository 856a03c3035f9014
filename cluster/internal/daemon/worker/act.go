package worker

import (
	"context"
	"fmt"

	"mars/cluster/internal/daemon/replica"
	"mars/cluster/internal/planning"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// act executes one action. Actions that wait for the disk or the log run in the background, one at a time. The others
// run here; of them only StopFetch can block, until the copy is synced.
func (w *Worker) act(s *symlinktree.Snapshot, a planning.Action) {
	if planning.IsWork(a) {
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
func (w *Worker) transitionFor(a planning.Action) (name string, f replica.Transition) {
	only := func(f func() error) replica.Transition {
		return func(context.Context) (func(), error) { return nil, f() }
	}
	name = a.String()
	switch a := a.(type) {
	case planning.Attach:
		f = w.attach
	case planning.Detach:
		f = w.detach
	case planning.Recover:
		name, f = "recover", func(ctx context.Context) (func(), error) { return w.own.RecoverLog(ctx, a) }
	case planning.ScanLogs:
		name, f = "recover", func(ctx context.Context) (func(), error) { return w.own.ScanLogs(ctx, a) }
	case planning.Replay:
		f = func(ctx context.Context) (func(), error) {
			err := w.switcher.SetReplay(ctx, a.On)
			return func() { w.step.pausing = !a.On && err != nil }, exceptDiskFailure(err)
		}
	case planning.NextLog:
		f = only(func() error { return w.switcher.NextLog(a.Log) })
	case planning.SkipGap:
		f = func(ctx context.Context) (func(), error) { return nil, w.switcher.SkipGap(ctx, a.Log) }
	case planning.StartLogging:
		w.step.becomingPrimary = true
		f = func(context.Context) (func(), error) { return w.switcher.StartLogging(a.Log) }
	case planning.Demote:
		f = w.demote
		if w.Devices.Leaves() {
			name, f = "leave", w.detachKeepingDevice
		}
	case planning.Rotate:
		f = only(func() error { return w.switcher.Rotate(a.Log) })
	case planning.ReplaceRemoved:
		f = func(ctx context.Context) (func(), error) { return w.switcher.ReplaceRemoved(ctx, a.Log) }
	case planning.BypassLog:
		w.step.bypassing = true
		f = func(ctx context.Context) (func(), error) { return nil, w.switcher.BypassLog(ctx, a.Log) }
	case planning.StartOver:
		f = func(ctx context.Context) (func(), error) { return w.startOver(ctx, a) }
	case planning.RefetchTail:
		f = w.logs.RefetchTail(a)
	case planning.GiveUpTail:
		f = w.logs.GiveUpTail(a)
	case planning.Rewrite:
		f = func(context.Context) (func(), error) { return w.logs.RewriteCopy(a.Log), nil }
	case planning.Resize:
		f = func(ctx context.Context) (func(), error) { return w.resizer.Resize(ctx, a.Size), nil }
	case planning.Reshape:
		name, f = "reshape", w.resizer.Reshape(a)
	case planning.LogLayout:
		f = w.resizer.LogLayout
	case planning.PublishLayout:
		f = only(func() error { return w.resizer.PublishLayout(a.Log, w.switcher.Rotate) })
	case planning.RemoveLeftoverDevice:
		f = w.Devices.RemoveLeftover
	}
	return name, f
}

// executeNow executes an action that needs no background step.
func (w *Worker) executeNow(a planning.Action) error {
	switch a := a.(type) {
	case planning.Purge:
		return w.logs.Purge(a)
	case planning.Discard:
		return w.logs.Discard(a)
	case planning.RestartSync:
		return w.restartSync()
	case planning.StartWriteback:
		w.Engine().StartWritebackIfIdle()
	case planning.Export:
		w.openExport()
	case planning.PublishSize:
		return w.resizer.PublishSize(a)
	case planning.MarkZeroed:
		return w.resizer.MarkZeroed(a.Size)
	case planning.MarkTailSynced:
		return w.resizer.MarkTailSynced(a.Size)
	case planning.InvalidateTail:
		w.Log.Warn("a part of the replica is not known to have the content of the primary: comparing it", "from", a.From)
		show(w, schema.SyncStatus, a.From)
	case planning.Relink:
		w.versions.Relink(a)
	case planning.Redesignate:
		return w.redesignate()
	case planning.EmptyCopy:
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
