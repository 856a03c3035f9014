package controller

import (
	"context"

	"mars/cluster/command/control"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// reconcileUnplaced handles a resource whose placement lacks this node.
//
// The placement is one link. If two nodes change it at once, or on both sides of a partition, only one change stays.
// A member that has lost its entry in that way adds it again.
func (a *agent) reconcileUnplaced(ctx context.Context, s *control.Session) error {
	if _, dropped := a.droppedReplica(s.Res); !dropped {
		return a.withdraw(schema.PoolReport.Of(s.Res, a.node).Path)
	}
	own, err := s.Reopen()
	if err != nil {
		return err
	}
	own.AskRunning(ctx) // the other links of a removal can still be on their way
	link := schema.Placed.Of(s.Res)
	p := link.Get(a.tree)
	replica, dropped := a.droppedReplica(s.Res)
	if _, placed := p.On(a.node); placed || !dropped || ctx.Err() != nil {
		return errWaiting
	}
	p.Replicas = append(p.Replicas, replica)
	return a.put(link.To(p))
}

// droppedReplica returns the replica with which this node is a member, unless a command has removed it from the
// placement. Such a command deletes the report of the node.
func (a *agent) droppedReplica(r symlinktree.Resource) (schema.PlacedReplica, bool) {
	t := a.tree.Snapshot()
	report, reported := schema.PoolReport.Of(r, a.node).Lookup(t)
	if reported && schema.Placed.Of(r).Read(t).State == schema.Present && !schema.Release.Of(r, report.ID).Exists(t) {
		for name, st := range a.stores {
			if path := st.Path(pool.Name{Res: r, ID: report.ID}); schema.Disk.Of(r, a.node).Is(t, path) && !st.Lacks(path) {
				return schema.PlacedReplica{Host: a.node, Pool: name, ID: report.ID, Added: true}, true
			}
		}
	}
	return schema.PlacedReplica{}, false
}

// deleteUnjoined deletes the empty disks of a replacement whose entry was dropped before it had joined. The primary
// requests another one.
func (a *agent) deleteUnjoined(ctx context.Context, s *control.Session) error {
	value, _ := a.unjoined.Load(s.Res)
	made, waits := value.(schema.PlacedReplica)
	if !waits {
		return nil
	}
	if !pool.Joined(a.tree, s.Res, made) { // an administrator may have joined with these disks
		if placed, _ := schema.Placed.Of(s.Res).Get(a.tree).On(a.node); placed.ID == made.ID {
			return nil
		}
		if err := a.deleteDisks(ctx, s, pool.Release{Key: made.ID, ReleasedDisks: schema.ReleasedDisks{Pool: made.Pool}}); err != nil {
			return err
		}
	}
	a.unjoined.Delete(s.Res)
	return nil
}
