package cluster

import (
	"errors"

	"mars/cluster/internal/remote"
	"mars/cluster/internal/replica"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/format/snapshot"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// cleanUp deletes the status links of this node after it has left the resource. Tombstones arrive in any order, so a
// node that has not received that of its membership yet can publish status links again.
func (w *worker) cleanUp(s *symlinktree.Snapshot) {
	node, t := w.Node, w.Tree
	if plan.HasLeft(s, w.Res, node) {
		if err := w.snapshots.DeleteAll(); err != nil {
			w.Log.Error("cannot delete the snapshots", logkey.Err, err)
		}
		for _, path := range []string{schema.LastCopy.Of(w.Res, node).Path, schema.Restoring.Of(w.Res, node).Path} {
			if _, exists := s.Get(path); !exists {
				continue
			}
			if err := t.Unlink(path); err != nil {
				w.Log.Error("cannot remove link", logkey.Path, path, logkey.Err, err)
			}
		}
		if err := errors.Join(w.Remove(w.Path(schema.ResyncFile)), w.Remove(w.Path(schema.WrittenFile)),
			w.Remove(w.Path(schema.EmptyFile)), w.Remove(w.Path(schema.NewEmptyFile)),
			w.Remove(w.Path(schema.WrittenFineFile)),
			w.Remove(w.Path(schema.LineageFile)), w.Remove(w.Path(schema.LogAgesFile))); err != nil {
			w.Log.Error("cannot remove a file", logkey.Path, w.Dir(), logkey.Err, err)
		}
	}
	for _, path := range plan.Leftovers(s, w.Res, node) {
		old, known := t.Entry(path) // before joinsAgain: Replace keeps a link that marsadm writes after that check
		if w.joinsAgain() {
			return
		}
		if !known {
			continue
		}
		if _, err := t.Replace(old, symlinktree.Deleted); err != nil && !errors.Is(err, symlinktree.ErrStale) {
			w.Log.Error("cannot delete link", logkey.Path, path, logkey.Err, err)
		}
	}
}

// joinsAgain reports whether marsadm has begun to make this node a member or a guest again. It writes the device link
// before the links that the new replica needs.
func (w *worker) joinsAgain() bool {
	link := schema.Device.Of(w.Res, w.Node)
	return w.Member() || link.Exists(w.Tree) || replica.ExistsOnDisk(w.Replica, link.Path)
}

// removable reports whether the worker is not needed any more: this node has left the resource, has deleted its status
// links, and has no disk, device, snapshot or log of it. Logs stay until no member needs them, and are served until then.
func (w *worker) removable() bool {
	if w.step.name != "" || w.disk.open != nil || w.device.Exists() || w.fetch.Running() || w.sync.Running() || w.Engine() != nil {
		return false
	}
	s := w.Tree.Snapshot()
	if remote.MayHaveDevice(s, w.Res, w.Node) || w.remote.IsOpener() || len(plan.Leftovers(s, w.Res, w.Node)) > 0 ||
		len(w.snapshots.List()) > 0 || snapshot.PastOf(w.snapshots.Store).On() {
		return false
	}
	chain := w.Chain()
	if chain == nil {
		return true
	}
	logs, err := chain.List()
	return err == nil && len(logs) == 0
}

// retire removes the worker if it is still removable and marsd is not stopping. The worker ends then.
func (n *Node) retire(w *worker) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stopping || !w.removable() {
		return false
	}
	w.logs.closeChain()
	delete(n.workers, w.Res)
	n.space.Close(string(w.Res))
	return true
}
