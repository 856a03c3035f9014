package cluster

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/history"
	"mars/cluster/plan"
	"mars/logfile"
	"mars/symlinktree"
)

// startOver closes the disk and moves the position behind a gap. The next round opens the disk again. A crash in
// between leaves a replica with nothing copied, in front of the gap or behind it.
func (w *worker) startOver(ctx context.Context, a plan.StartOver) (func(), error) {
	closed, err := w.detach(ctx)
	if err != nil {
		return closed, err
	}
	w.Log.Warn("the sync begins behind a gap in the log of its source", keyPeer, a.Source, keyLog, a.At.String())
	t, r, node := w.Tree, w.Res, w.Node
	sync := func() error { return t.SyncDir(r.Dir()) }
	remove := func(path string) error {
		if _, ok := t.Get(path); !ok {
			return nil
		}
		return t.Delete(path)
	}
	if err := errors.Join(w.restartSync(), remove(r.SyncPosPath(node)), remove(r.SyncSourcePath(node)), sync()); err != nil {
		return closed, err
	}
	links := history.Read(w.Links(), r).Foot(a.Source, a.At)
	if err := w.deleteVersionsAfter(logfile.Name{Seq: a.At.Seq - 1}); err != nil {
		return closed, err
	}
	for _, l := range links {
		if err := t.Set(r.VersionPath(l.Seq, node), l.String()); err != nil {
			return closed, err
		}
	}
	at := symlinktree.Replay{Seq: a.At.Seq, Origin: a.At.Host}
	return closed, errors.Join(t.Set(r.SkipCheckPath(node), fmt.Sprint(at.Seq)), t.Set(r.ReplayPath(node), at.String()), sync())
}

// restartSync sets the progress of a sync to 0.
func (w *worker) restartSync() error {
	w.Log.Warn("the sync starts from 0: its source was in emergency mode, or has discarded what was copied")
	// The map of regions that can differ does not have the writes of emergency mode.
	return errors.Join(w.sync.ForgetMap(), w.Tree.Set(w.Res.SyncStatusPath(w.Node), "0"))
}
