package cluster

import (
	"mars/cluster/fullsync"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// syncLimit returns how many syncs may run here at the same time, and which resources come first.
func (n *Node) syncLimit() (limit int, prefer []string) {
	s := n.links()
	return int(schema.SyncLimit.Of(n.cfg.Node).Get(s)), schema.SyncOrder.Of(n.cfg.Node).Get(s)
}

// syncTurn reports whether the sync of w may run now.
func (w *worker) syncTurn(s *symlinktree.Snapshot, alive map[string]bool) bool {
	if in := plan.ReadIntent(s, w.Res, w.Node); in.Synced >= in.Size {
		return true
	}
	limit, prefer := w.n.syncLimit()
	if limit <= 0 {
		return true
	}
	var wishes []fullsync.Wish
	for _, o := range w.n.allWorkers() {
		wish := fullsync.Wish{Res: o.Res, Running: w.n.slots.Has(o.Res)}
		in := plan.ReadIntent(s, o.Res, w.Node)
		if in.Synced >= in.Size && !wish.Running {
			continue
		}
		wish.Able = in.Member && in.Attach && !o.sync.Held() && plan.SyncObstacle(s, o.Res, in, w.Node, alive) == "" &&
			(o.Engine() != nil || wish.Running)
		wishes = append(wishes, wish)
	}
	return fullsync.Turns(limit, prefer, wishes)[w.Res]
}
