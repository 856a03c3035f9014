package worker

import (
	"context"
	"errors"

	"mars/cluster/daemon/resync"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// startOver closes the disk and moves the position after a gap. The next round opens the disk again. A crash in
// between leaves a replica with nothing copied, before the gap or after it.
func (w *Worker) startOver(ctx context.Context, a plan.StartOver) (func(), error) {
	closed, err := w.detach(ctx)
	if err != nil {
		return closed, err
	}
	w.Log.Warn("the resync begins after a gap in the log of its source", logkey.Peer, a.Source, logkey.Log, a.At.String())
	t := w.Tree
	r := w.Res
	node := w.Node
	remove := func(path string) error {
		if _, ok := t.Get(path); !ok {
			return nil
		}
		return t.Delete(path)
	}
	if err := errors.Join(w.restartSync(), remove(schema.SyncPos.Of(r, node).Path), remove(schema.SyncSource.Of(r, node).Path), w.Sync()); err != nil {
		return closed, err
	}
	links := history.Read(w.Links(), r).Foot(a.Source, a.At)
	if err := w.versions.DeleteAfter(logfile.Name{Seq: a.At.Seq - 1}); err != nil {
		return closed, err
	}
	for _, l := range links {
		if err := t.Set(w.versions.Link(l.Seq).To(l)); err != nil {
			return closed, err
		}
	}
	at := symlinktree.Replay{Seq: a.At.Seq, Origin: a.At.Host}
	return closed, errors.Join(t.Set(schema.SkipCheck.Of(r, node).To(schema.FirstLog{Seq: at.Seq})),
		t.Set(schema.Replay.Of(r, node).To(at)), w.Sync())
}

// restartSync sets the progress of a resync back to the end of the consistent volumes, which is usually 0.
func (w *Worker) restartSync() error {
	w.Log.Warn("the resync starts from 0: its source was in emergency mode, or has discarded what was copied")
	// The map of regions that can differ does not have the writes of emergency mode.
	return errors.Join(w.Syncer.ForgetMap(),
		w.Tree.Set(schema.SyncStatus.Of(w.Res, w.Node).To(diskstate.ConsistentSize(w.Links(), w.Res, w.Node))))
}

// forgetOldContent is called before a resync that compares all of the disk. It removes the notes about logs that were
// discarded and about fake-sync, and the result of the last scrub, which apply to the old content only.
func (w *Worker) forgetOldContent() error {
	if err := w.Sync(); err != nil { // first make durable that the disk is not consistent
		return err
	}
	return errors.Join(w.Chain().ForgetGivenUp(), w.Tree.Delete(schema.Faked.Of(w.Res, w.Node).Path), w.Verifier.Forget(), w.Sync())
}

// syncLimit returns how many resyncs may run here at the same time, and which resources come first.
func (w *Worker) syncLimit() (limit int, prefer []string) {
	s := w.shared.Node.Links()
	return int(schema.SyncLimit.Of(w.cfg.Node).Get(s)), schema.SyncOrder.Of(w.cfg.Node).Get(s)
}

// wakeQueuedSyncs wakes the resources that may wait for the turn of their resync.
func (w *Worker) wakeQueuedSyncs() {
	for _, other := range w.siblings.All() {
		if other.schedule.needsTurn.Load() {
			other.Wake()
		}
	}
}

// syncTurn reports whether the resync of w may run now.
func (w *Worker) syncTurn(s *symlinktree.Snapshot, alive map[string]bool) bool {
	var limit int
	var prefer []string
	if in := plan.ReadMemberState(s, w.Res, w.Node); in.Synced < in.Size {
		limit, prefer = w.syncLimit()
	}
	w.schedule.needsTurn.Store(limit > 0)
	if limit <= 0 {
		return true
	}
	var requests []resync.Wish
	for _, o := range w.siblings.All() {
		request := resync.Wish{Res: o.Res, Running: w.limits.slots.Has(o.Res)}
		in := plan.ReadMemberState(s, o.Res, w.Node)
		if in.Synced >= in.Size && !request.Running {
			continue
		}
		shouldSync := in.Member && in.Attach && !o.Syncer.Held()
		request.Able = shouldSync && plan.SyncObstacle(s, o.Res, in, w.Node, alive) == "" &&
			(o.Engine() != nil || request.Running)
		requests = append(requests, request)
	}
	return resync.Turns(limit, prefer, requests)[w.Res]
}
