package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"mars/cluster/internal/model/message"
	"mars/cluster/plan"
	"mars/cluster/space"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// discard renames logs, so that they are not fetched, served or replayed any more. marsadm cron deletes them later.
// Empty ones are removed at once.
func (ls *logFiles) discard(logs plan.Discard) error {
	chain := ls.Chain()
	for _, log := range logs {
		if i, ok := chain.Look(log); ok && i.Size > 0 {
			link, _ := ls.History().Lineage(log)
			d, saved := discardedName(ls.FS, ls.Dir(), i, 0, ls.cfg.Now())
			if !saved {
				d.Stale = lineage.ReadFirst(chain, log).Contradicts(link)
				if err := ls.FS.Rename(filepath.Join(ls.Dir(), log.String()), filepath.Join(ls.Dir(), d.FileName())); err != nil {
					return err
				}
			}
			ls.Log.Warn("moved a log of a discarded branch aside; marsadm cron deletes it after --keep-backup-hours",
				logkey.Log, log.String(), logkey.Path, filepath.Join(ls.Dir(), d.FileName()), "bytes", i.Size)
		}
		if err := chain.Remove(log); err != nil {
			return err
		}
		ls.fetch.Refetched(log, 0)
		delete(ls.firsts, log)
		ls.recheck = append(ls.recheck, log)
	}
	ls.discarded.none = false
	ls.Wake()
	return ls.Sync()
}

// keepDiscardedEnds copies the writes after a fork from the last log that both branches have, before a resync
// overwrites them on the disk. marsadm cron deletes that log as soon as all members have left it. An error does not
// stop the resync: either an administrator has accepted the loss, or a rejoin has saved the writes already.
func (w *worker) keepDiscardedEnds(ctx context.Context, chain *logfile.Chain, surviving timeline.Branch) {
	logs, err := chain.List()
	for _, l := range logs {
		if end := surviving(l.Name); end != timeline.NotOnBranch && end != timeline.WholeLog && end < l.Size {
			_, saveErr := w.n.saveLog(ctx, w.Res, l, end)
			err = errors.Join(err, saveErr)
		}
	}
	if err != nil {
		w.Log.Error("cannot keep the writes of a discarded branch", logkey.Err, err)
	}
}

// discardedLogs is what the worker knows about the files that discard has made.
type discardedLogs struct {
	none  bool   // the directory had none when it was read last
	stale string // the name of a stale copy; empty if there is none
}

// watchDiscarded reports stale copies as long as they exist: a restored writer has lost their writes. While space is
// low it deletes discarded logs, because replication needs the space. It keeps those of the last rejoin, because no
// administrator has accepted their loss.
func (ls *logFiles) watchDiscarded(sp space.State, msgs message.Set) {
	if ls.listed && !ls.discarded.none {
		list, err := lineage.ListDiscarded(ls.FS, ls.Dir())
		ls.discarded = discardedLogs{none: len(list) == 0 && err == nil}
		low := sp.Level >= space.LevelWarn || sp.Near || sp.Emergency
		for _, d := range list {
			if low && !schema.Resyncing.Of(ls.Res, ls.Node).Get(ls.Tree) &&
				!slices.Contains(schema.Rejoin.Of(ls.Res, ls.Node).Get(ls.Tree).Files, d.FileName()) {
				ls.Log.Warn("deleting a log of a discarded branch, because space is low", logkey.Path, d.FileName())
				err = errors.Join(err, ls.Remove(filepath.Join(ls.Dir(), d.FileName())))
			} else if d.Stale {
				ls.discarded.stale = d.FileName()
			}
		}
		if err != nil {
			ls.Log.Error("cannot list or delete logs of discarded branches", logkey.Path, ls.Dir(), logkey.Err, err)
		}
	}
	if ls.discarded.stale != "" {
		msgs.Say(msgStaleCopy,
			fmt.Sprintf("%s had fetched writes that their writer has lost, for example because it was restored. "+
				"They are not in %s, only in the file %s: move it away or delete it",
				ls.Node, ls.Res, filepath.Join(ls.Dir(), ls.discarded.stale)))
	}
}

// staleFacts compares the logs that replay is in or has ahead with the identities that their writers have recorded. A
// copy that differs does not count. If the log that replay is in differs, this replica has diverged.
func (ls *logFiles) staleFacts(f *plan.Facts, st device.Status, onDisk *lineage.Tracker) {
	h := ls.History()
	recorded := func(log logfile.Name) lineage.Link { link, _ := h.Lineage(log); return link }
	started := st.IngestEnd.Offset > 0 || (st.Applied.Log == st.Current && st.DirtyEnd > 0) // the disk has writes of the current log
	if f.Current.Host != ls.Node && onDisk.Contradicts(f.Current, recorded(f.Current), started) {
		f.OtherLog = f.Current
		ls.fetch.SetOtherLog(f.Current)
	}
	for _, l := range f.Logs {
		ahead := l.Name.Seq > f.Current.Seq || (l.Name == f.Current && !started)
		if ahead && ls.firsts[l.Name].Contradicts(recorded(l.Name)) {
			f.Stale = append(f.Stale, l.Name)
		}
	}
	if len(f.Stale) > 0 {
		f.Logs = slices.DeleteFunc(slices.Clone(f.Logs), func(l plan.LogFact) bool { return slices.Contains(f.Stale, l.Name) })
	}
}

// Abandon makes Run end like a killed process when its context ends: nothing is written back, released or published.
// Call it before the context is cancelled. A simulated power cut uses it, and a node that has to stop because another
// machine runs under its name.
func (n *Node) Abandon() { n.abandoned.Store(true) }

// abandon closes everything that the worker has open, without writing back or publishing anything. It also ends a
// worker that does not stop in time: writes that its disk lacks are in its log.
func (w *worker) abandon() {
	w.device.Cut() // disconnect clients first: they must not get errors of the closing engine
	w.remote.Close()
	w.Fencing.Abandon()
	w.closeRequests()
	for {
		if eng := w.Engine(); eng != nil {
			eng.Abandon()
		}
		if w.step.name == "" {
			break
		}
		c := <-w.step.ready // it ends soon, because its context has ended
		w.step.name = ""
		if c.apply != nil {
			c.apply()
		}
	}
	w.fetch.Stop()
	w.sync.Stop()
	w.device.Abandon()
	if w.disk.open != nil {
		if err := w.disk.open.Close(); err != nil {
			w.Log.Error("cannot close the disk", logkey.Err, err)
		}
	}
	w.logs.closeChain()
}
