package logs

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"mars/cluster/model/message"
	"mars/cluster/model/space"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// KeyStaleCopy is the key of the message about a copy whose writer has lost its writes.
const KeyStaleCopy = "wrn-log-stale"

// Discard renames logs, so that they are not fetched, served or replayed any more. marsadm cron deletes them later.
// Empty ones are removed at once.
func (ls *Files) Discard(logs plan.Discard) error {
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
				logkey.Because, "this replica follows another branch",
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

// KeepDiscardedEnds copies the writes after a fork from the last log that both branches have, before a resync
// overwrites them on the disk. marsadm cron deletes that log as soon as all members have left it. An error does not
// stop the resync: either an administrator has accepted the loss, or a rejoin has saved the writes already.
func (ls *Files) KeepDiscardedEnds(ctx context.Context, chain *logfile.Chain, surviving timeline.Branch) {
	logs, err := chain.List()
	for _, l := range logs {
		if end := surviving(l.Name); end != timeline.NotOnBranch && end != timeline.WholeLog && end < l.Size {
			_, saveErr := ls.cfg.Saver.Save(ctx, ls.Res, l, end)
			err = errors.Join(err, saveErr)
		}
	}
	if err != nil {
		ls.Log.Error("cannot keep the writes of a discarded branch", logkey.Err, err)
	}
}

// discardedLogs is what is known about the files that Discard has made.
type discardedLogs struct {
	none  bool   // the directory had none when it was read last
	stale string // the name of a stale copy; empty if there is none
}

// RecheckDiscarded makes the next listing look for discarded logs, although the last one has found none.
func (ls *Files) RecheckDiscarded() { ls.discarded.none = false }

// WatchDiscarded reports stale copies as long as they exist: a restored writer has lost their writes. While space is
// low it deletes discarded logs, because replication needs the space. It keeps those of the last rejoin, because no
// administrator has accepted their loss.
func (ls *Files) WatchDiscarded(sp space.State, msgs message.Set) {
	if ls.listed && !ls.discarded.none {
		list, err := lineage.ListDiscarded(ls.FS, ls.Dir())
		ls.discarded = discardedLogs{none: len(list) == 0 && err == nil}
		low := sp.IsShort()
		for _, d := range list {
			if low && !schema.Resyncing.Of(ls.Res, ls.Node).Get(ls.Tree) &&
				!slices.Contains(schema.Rejoin.Of(ls.Res, ls.Node).Get(ls.Tree).Files, d.FileName()) {
				ls.Log.Warn("deleting a log of a discarded branch", logkey.Because, "space is low", logkey.Path, d.FileName())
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
		msgs.Say(KeyStaleCopy,
			fmt.Sprintf("%s had fetched writes that their writer has lost, for example because it was restored. "+
				"They are not in %s, only in the file %s: move it away or delete it",
				ls.Node, ls.Res, filepath.Join(ls.Dir(), ls.discarded.stale)))
	}
}

// StaleFacts compares the logs that replay is in or has ahead with the identities that their writers have recorded. A
// copy that differs does not count. If the log that replay is in differs, this replica has diverged.
func (ls *Files) StaleFacts(f *plan.Facts, st device.Status, onDisk *lineage.Tracker) {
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
