package worker

import (
	"errors"
	"path/filepath"
	"slices"

	"mars/cluster/command/rules"
	"mars/cluster/model/history"
	"mars/cluster/model/membership"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// cleanUp deletes what this node has left of an ended membership, and releases that. Status links go at once, files and
// logs only when the disk is closed. It runs in each round, because peers can bring links back.
func (w *Worker) cleanUp(f *plan.Facts) {
	s := w.Tree.Snapshot()
	w.held.succeeded = schema.Disk.Of(w.Res, w.Node).Exists(s)
	if w.held.Phase == schema.HeldActive || (w.held.Phase == "" && !plan.HasLeft(s, w.Res, w.Node)) {
		return // the next round follows the membership, if it has changed
	}
	if w.held.Phase == "" {
		w.held.Resource = schema.ResourceID.Of(w.Res).Get(s)
	}
	deleted := membership.ResourceDeleted(s, w.Res, w.held.Resource) || (w.held.deleted && w.held.ending())
	w.held.deleted = deleted
	if err := w.Snapshots.DeleteAll(); err != nil {
		w.Log.Error("cannot delete the snapshots", logkey.Err, err)
	}
	w.held.clean = w.deleteOwnLinks(s, deleted) && w.closed() && len(w.Snapshots.List()) == 0
	if w.closed() {
		w.removeLocalFiles()
		if deleted {
			w.deleteLogs(s, f)
		}
		otherResource := schema.MemberID.Of(w.Res, w.Node).Get(s).Resource > w.held.Resource
		w.held.clean = w.endRecoveryWindow(s, deleted || otherResource) && w.held.clean
	}
	w.release(f, snapshot.RecoveryWindowOf(w.Snapshots.Store).On())
}

// closed reports whether no part of the worker uses the disk or the logs.
func (w *Worker) closed() bool {
	if w.step.name != "" {
		return false
	}
	diskClosed := w.openDisk == nil && w.Engine() == nil
	copies := w.Fetcher.Running() || w.Syncer.Running()
	hasDevice := w.Devices.Exists() && !w.Remote.IsDisklessClient()
	return diskClosed && !copies && !hasDevice
}

// deleteOwnLinks deletes the links of the ended membership that s has, unless the next one has begun. It reports whether
// there were none.
func (w *Worker) deleteOwnLinks(s *symlinktree.Snapshot, resourceDeleted bool) (done bool) {
	if membership.Begun(s, w.Res, w.Node) {
		return true
	}
	paths := plan.LeftoverLogs(s, w.Res, w.Node)
	if resourceDeleted { // the command need not have known this member
		ended := max(schema.Disk.Of(w.Res, w.Node).Read(s).Stamp, schema.Deleted.Of(w.Res).Read(s).Stamp)
		for _, o := range rules.PlanLeave(s, w.Res, w.Node) {
			if e, _ := s.Entry(o.Path); e.Stamp < ended {
				paths = append(paths, o.Path)
			}
		}
	}
	// The ID is the first link of a membership. If the file system has no new one now, s has no link of a new membership.
	if len(paths) > 0 && w.rescan() && !membership.Begun(w.Tree, w.Res, w.Node) {
		slices.Sort(paths)
		for _, path := range slices.Compact(paths) {
			old, _ := s.Entry(path)
			w.deleteUnchanged(old)
		}
	}
	return len(paths) == 0
}

// deleteUnchanged deletes a link unless it was written since old was read.
func (w *Worker) deleteUnchanged(old symlinktree.Entry) {
	if _, err := w.Tree.Replace(old, symlinktree.Deleted); err != nil && !errors.Is(err, symlinktree.ErrStale) {
		w.Log.Error("cannot delete link", logkey.Path, old.Path, logkey.Err, err)
	}
}

// unlink removes a local link if it exists, and reports success.
func (w *Worker) unlink(path string) bool {
	if _, exists := w.Tree.Get(path); !exists {
		return true
	}
	err := w.Tree.Unlink(path)
	if err != nil {
		w.Log.Error("cannot remove link", logkey.Path, path, logkey.Err, err)
	}
	return err == nil
}

// removeLocalFiles removes the files and local links that describe the disk of the membership.
func (w *Worker) removeLocalFiles() {
	dir := schema.MemberLocalDir.Of(w.Res, w.Node).Path
	entries, _ := w.FS.ReadDir(filepath.Join(w.Root, dir)) // a diskless client has no such directory
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		switch at := schema.Find(path); {
		case !at.Traits.Has(schema.EndsWithMember):
		case !at.Row.IsFile():
			w.unlink(path)
		default:
			if err := w.Remove(filepath.Join(w.Root, path)); err != nil {
				w.Log.Error("cannot remove a file", logkey.Path, path, logkey.Err, err)
			}
		}
	}
}

// deleteLogs deletes the logs of a deleted resource. Those of a later resource are in its history, or are still empty.
func (w *Worker) deleteLogs(s *symlinktree.Snapshot, f *plan.Facts) {
	if len(f.Logs) == 0 || !w.rescan() {
		return
	}
	begun, needed := membership.Begun(w.Tree, w.Res, w.Node), history.Read(s, w.Res).Logs()
	var logs []logfile.Name
	for _, l := range f.Logs {
		if !needed[l.Name] && (l.Size > 0 || (!begun && int64(l.Name.Seq) <= schema.MaxNr.Of(w.Res).Get(s))) {
			logs = append(logs, l.Name)
		}
	}
	if err := w.logs.DeleteLogs(plan.Purge{Logs: logs, Everywhere: true}); err != nil {
		w.Log.Error("cannot delete the logs of the deleted resource", logkey.Err, err)
	}
}

// endRecoveryWindow deletes the recovery window together with its resource, and then clears retention and archive. A
// member that another node has only removed keeps them until the recovery window has expired. It returns false if the
// next round has to go on.
func (w *Worker) endRecoveryWindow(s *symlinktree.Snapshot, resourceEnded bool) (done bool) {
	window := snapshot.RecoveryWindowOf(w.Snapshots.Store)
	if resourceEnded && !w.Snapshots.Protected() {
		if err := window.SetPolicy(timeline.Policy{}); err != nil {
			w.Log.Error("cannot delete the recovery window", logkey.Err, err)
			return false
		}
	}
	if window.On() {
		return true
	}
	// A link that is newer than data-H belongs to the next membership.
	if link := schema.Retention.Of(w.Res, w.Node); link.Exists(s) && w.rescan() {
		if disk := schema.Disk.Of(w.Res, w.Node).Read(w.Tree); disk.Deleted || link.Read(s).Stamp < disk.Stamp {
			w.unlink(link.Path)
		}
	}
	return w.Archiver.End(resourceEnded)
}

// removable reports whether the worker is not needed any more: the next membership needs a new one, or this node has no
// link, disk, device, snapshot or log of the resource. Logs stay until no member needs them, and are served until then.
func (w *Worker) removable() bool {
	if !w.closed() || w.Remote.IsDisklessClient() {
		return false
	}
	if w.hasSuccessor() {
		return true
	}
	if Needed(w.Tree.Snapshot(), w.Res, w.Node) || len(w.Snapshots.List()) > 0 || snapshot.RecoveryWindowOf(w.Snapshots.Store).On() {
		return false
	}
	chain := w.Chain()
	if chain == nil {
		return true
	}
	logs, err := chain.List()
	return err == nil && len(logs) == 0
}
