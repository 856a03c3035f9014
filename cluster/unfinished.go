package cluster

import (
	"context"
	"slices"
	"time"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/ops/replicaops"
	"mars/cluster/internal/daemon/worker"
	"mars/cluster/internal/model/membership"
	"mars/cluster/internal/model/trust"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// finishDelay is the time that marsadm gets to finish its own command. It does no harm if both work at the same time.
const finishDelay = 2 * time.Second

// finishEnds completes the delete-resource and leave-resource commands of this node that were killed, in the resources
// that were touched (nil = all). It also deletes the remains of a resource that was deleted without contact.
func (n *Node) finishEnds(ctx context.Context, touched map[symlinktree.Resource]bool) {
	for _, r := range touchedResources(n.tree, touched) {
		if !n.hasEndToFinish(r) {
			continue
		}
		if _, runs := n.finishing.LoadOrStore(r, true); runs {
			continue
		}
		n.wg.Go(func() {
			if wait.Sleep(ctx, finishDelay) != nil {
				return
			}
			if err := n.finishEndsOf(r); err != nil {
				n.log.Error("cannot complete an interrupted command", logkey.Resource, string(r), logkey.Err, err)
				wait.Sleep(ctx, worker.MaxHoldoff)
			}
			n.finishing.Delete(r)
			n.finishEnds(ctx, map[symlinktree.Resource]bool{r: true})
		})
	}
}

func (n *Node) hasEndToFinish(r symlinktree.Resource) bool {
	if membership.HasRemains(n.tree, r) && !trust.IsBackup(n.tree, n.cfg.Node) {
		return true
	}
	return slices.ContainsFunc(membership.Ends(n.tree, r), func(e membership.End) bool {
		return e.Node == n.cfg.Node && e.State != membership.Announced
	})
}

func (n *Node) finishEndsOf(r symlinktree.Resource) error {
	if !n.hasEndToFinish(r) {
		return nil
	}
	s := control.InDaemon("finish", n.tree, control.Env{FS: n.cfg.FS, Now: n.cfg.Now}, n.log).For(string(r))
	if err := replicaops.DeleteRemains(s); err != nil {
		return err
	}
	return replicaops.FinishEnds(s, func(e membership.End) bool { return e.Node == n.cfg.Node })
}
