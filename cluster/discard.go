package cluster

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"mars/cluster/plan"
	"mars/cluster/space"
	"mars/internal/lineage"
	"mars/logfile"
)

// discard renames logs, so that they are not fetched, served or replayed any more. marsadm cron deletes them later.
// Empty ones are removed at once.
func (w *worker) discard(logs plan.Discard) error {
	chain, _ := w.Storage()
	for _, log := range logs {
		if i, ok := chain.Look(log); ok && i.Size > 0 {
			to := filepath.Join(w.Dir(), lineage.DiscardedName(log, w.n.cfg.Now()))
			if err := w.FS.Rename(filepath.Join(w.Dir(), log.String()), to); err != nil {
				return err
			}
			w.Log.Warn("moved a log of a discarded branch aside; marsadm cron deletes it after --keep-backup-hours", keyLog, log.String(), keyPath, to, "bytes", i.Size)
		}
		if err := chain.Remove(log); err != nil {
			return err
		}
		w.fetch.Refetched(log, 0)
		delete(w.logs.firsts, log)
		w.logs.recheck = append(w.logs.recheck, log)
	}
	w.Wake()
	return w.Sync()
}

// deleteDiscarded deletes the logs that discard has renamed while space is low: replication needs it more.
func (w *worker) deleteDiscarded(sp space.State) {
	if !w.logs.listed || sp.Level < space.LevelWarn && !sp.Near && !sp.Emergency {
		return
	}
	list, err := lineage.ListDiscarded(w.FS, w.Dir())
	for _, l := range list {
		w.Log.Warn("deleting a log of a discarded branch, because space is low", keyPath, l.Path)
		err = errors.Join(err, w.Remove(l.Path))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		w.Log.Error("cannot delete logs of discarded branches", keyPath, w.Dir(), keyErr, err)
	}
}

// staleFacts compares the logs that replay is in or has ahead with the identities that their writers have recorded. A
// copy that differs does not count. If the disk has writes of it, this replica has diverged.
func (w *worker) staleFacts(f *plan.Facts) {
	h := w.History()
	recorded := func(log logfile.Name) lineage.Link { link, _ := h.Lineage(log); return link }
	if f.Current.Host != w.Node && w.hasWritesOfCurrent() {
		if have, _ := w.disk.lineage.Record(f.Current); have.ID.Differs(recorded(f.Current).ID) {
			f.OtherLog = f.Current
			w.fetch.SetOtherLog(f.Current)
		}
	}
	for _, l := range f.Logs {
		ahead := l.Name.Seq > f.Current.Seq || l.Name == f.Current && !w.hasWritesOfCurrent()
		if ahead && w.logs.firsts[l.Name].Contradicts(recorded(l.Name)) {
			f.Stale = append(f.Stale, l.Name)
		}
	}
	if len(f.Stale) > 0 {
		f.Logs = slices.DeleteFunc(slices.Clone(f.Logs), func(l plan.LogFact) bool { return slices.Contains(f.Stale, l.Name) })
	}
}

// hasWritesOfCurrent reports whether the engine has applied a record of the log that it is in.
func (w *worker) hasWritesOfCurrent() bool {
	st := w.Engine().Status()
	return st.IngestEnd.Offset > 0 || st.Applied.Log == st.Current && st.DirtyEnd > 0
}
