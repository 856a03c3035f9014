package cluster

import (
	"context"
	"fmt"

	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/logfile"
)

// act executes one action. Actions that wait for the disk or the log run in the background, one at a time. The others
// run here; of them only StopFetch can block, until the copy is synced.
func (w *worker) act(a plan.Action) {
	if name, f := w.transitionFor(a); f != nil {
		w.begin(name, f)
	} else if err := w.executeNow(a); err != nil {
		w.Log.Error("failed", keyAction, a.String(), keyErr, err)
	}
}

// transitionFor returns the background step of an action and its name; nil if executeNow executes the action.
func (w *worker) transitionFor(a plan.Action) (name string, f transition) {
	only := func(f func() error) transition { return func(context.Context) (func(), error) { return nil, f() } }
	name = a.String()
	switch a := a.(type) {
	case plan.Attach:
		f = w.attach
	case plan.Detach:
		f = w.detach
	case plan.Recover:
		name, f = "recover", func(ctx context.Context) (func(), error) { return w.recoverLog(ctx, a) }
	case plan.Replay:
		f = func(ctx context.Context) (func(), error) {
			err := w.setReplay(ctx, a.On)
			return func() { w.step.pausing = !a.On && err != nil }, err
		}
	case plan.NextLog:
		f = only(func() error { return w.nextLog(a.Log) })
	case plan.SkipGap:
		f = func(ctx context.Context) (func(), error) { return nil, w.skipGap(ctx, a.Log) }
	case plan.StartLogging:
		w.step.becomingPrimary = true
		f = func(context.Context) (func(), error) { return w.startLogging(a.Log) }
	case plan.Demote:
		if f = w.demote; w.device.Leaves() {
			name, f = "leave", w.detachKeepingDevice
		}
	case plan.Rotate:
		f = only(func() error { return w.rotate(a.Log) })
	case plan.ReplaceRemoved:
		f = func(ctx context.Context) (func(), error) { return w.replaceRemoved(ctx, a.Log) }
	case plan.BypassLog:
		f = func(ctx context.Context) (func(), error) { return nil, w.bypassLog(ctx, a.Log) }
	case plan.StartOver:
		f = func(ctx context.Context) (func(), error) { return w.startOver(ctx, a) }
	case plan.GiveUpTail:
		f = func(ctx context.Context) (func(), error) {
			return func() { w.tailCutAt = logfile.Position{Log: a.Log, Offset: a.At} }, w.truncateCopy(ctx, a.Log, a.At)
		}
	case plan.Rewrite:
		f = func(context.Context) (func(), error) { return w.rewriteCopy(a.Log), nil }
	case plan.Resize:
		f = func(ctx context.Context) (func(), error) { return w.resize(ctx, a.Size), nil }
	case plan.Reshape:
		name, f = "reshape", w.reshape(a)
	case plan.LogLayout:
		f = w.logLayout
	case plan.PublishLayout:
		f = only(func() error { return w.publishLayout(a.Log) })
	case plan.RemoveLeftoverDevice:
		f = w.device.RemoveLeftover
	}
	return name, f
}

// executeNow executes an action that needs no background step.
func (w *worker) executeNow(a plan.Action) error {
	switch a := a.(type) {
	case plan.Purge:
		return w.purge(a)
	case plan.Discard:
		return w.discard(a)
	case plan.RestartSync:
		return w.restartSync()
	case plan.RefetchTail:
		w.refetchTail(a)
	case plan.StartWriteback:
		w.Engine().StartWritebackIfIdle()
	case plan.Export:
		w.openExport()
	case plan.PublishSize:
		return w.publishSize(a)
	case plan.MarkZeroed:
		return w.markZeroed(a.Size)
	case plan.MarkTailSynced:
		return w.markTailSynced(a.Size)
	case plan.InvalidateTail:
		w.Log.Warn("a part of the replica is not known to have the content of the primary: comparing it", "from", a.From)
		show(w, schema.SyncStatus, a.From)
	case plan.Relink:
		w.relink(a)
	case plan.Redesignate:
		return w.redesignate()
	case plan.Fetch:
		w.fetch.Start(plan.FetchFact(a))
	case plan.StopFetch:
		w.fetch.Stop()
	case plan.Sync:
		limit, _ := w.n.syncLimit()
		w.sync.Start(a, limit)
	case plan.StopSync:
		w.sync.Stop()
	case plan.EmptyCopy:
		w.fetch.Stop()
		defer w.Wake()
		if chain, _ := w.Storage(); chain != nil {
			return chain.AppendRaw(a.Log, 0, nil)
		}
	default:
		panic(fmt.Sprintf("no executor for %T", a))
	}
	return nil
}
