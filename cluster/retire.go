package cluster

import (
	"mars/cluster/internal/remote"
	"mars/cluster/plan"
	"mars/internal/format/snapshot"
)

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
