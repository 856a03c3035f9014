package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/pool"
	"mars/cluster/internal/pool/poolrules"
	"mars/cluster/internal/replica/replicaops"
	"mars/cluster/internal/volumes/growth"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

const resyncInterval = 3 * time.Second

// resyncer invalidates the copies of this node that cannot catch up by the log.
type resyncer struct {
	*agent
	standstills
	refused map[symlinktree.Resource]string // the poolrules.ResyncBasis of an attempt that would have lost data
}

func (x *resyncer) run(ctx context.Context) {
	for wait.Sleep(ctx, resyncInterval) == nil {
		x.round(ctx)
	}
}

func (x *resyncer) round(ctx context.Context) {
	x.beginRound()
	c := x.session("").Status()
	all := symlinktree.Resources(c.Tree)
	running := len(lists.Filter(all, func(r symlinktree.Resource) bool { return schema.IsSyncing.Of(r, x.node).Get(c.Tree) }))
	for _, r := range all {
		var err error
		if pool.ResyncRefused(c.Tree, r, x.node) {
			if x.refused[r] != poolrules.ResyncBasis(about(c, r)) || schema.IsPrimary.Of(r, x.node).Get(c.Tree) {
				delete(x.refused, r)
				err = x.finish(r, nil)
			}
		} else if schema.Resyncing.Of(r, x.node).Exists(c.Tree) {
			err = x.resume(ctx, r)
		} else if poolrules.ResyncDue(about(c, r), x.of(r)) && running < poolrules.MaxReplacements {
			x.restart(r, x.node)
			if err = x.resync(ctx, r); err == nil {
				running++
			}
		}
		if err != nil && ctx.Err() == nil {
			x.log.Warn("not syncing an outdated copy; see marsadm why", logkey.Resource, string(r), logkey.Err, err)
		}
	}
}

// resync invalidates the copy if that is safe by the latest links.
func (x *resyncer) resync(ctx context.Context, r symlinktree.Resource) error {
	if err := poolrules.CheckResync(x.session(r).Status()); err != nil {
		return err
	}
	s, err := x.session(r).Reopen()
	if err != nil {
		return err
	}
	s.AskRunning(ctx)
	if err := poolrules.CheckResync(s.Status()); err != nil {
		return err
	}
	x.log.Warn("syncing an outdated copy again", logkey.Resource, string(r))
	begun := append(change.Mkdirs(schema.MemberLocalDir.Of(r, x.node)), change.Set(schema.Resyncing.Of(r, x.node).To(true)))
	if err := x.session(r).Apply(begun); err != nil {
		return err
	}
	delete(x.refused, r)
	guard, basis := &lossGuard{Observer: s.Observer}, poolrules.ResyncBasis(s.Status())
	s.Observer = guard
	consistent := status.Unsynced(s.Tree, r, x.node) == nil || growth.ConsistentSize(s.Tree, r, x.node) > 0
	err = x.invalidate(ctx, s, func() bool { return consistent && !poolrules.HasOtherSecondary(x.session(r).Status()) })
	if guard.loss != nil {
		x.refused[r] = basis
	}
	return err
}

// invalidate is marsadm invalidate. After an error resume goes on.
func (x *resyncer) invalidate(ctx context.Context, s *control.Session, needsKept func() bool) error {
	ctx, cancel := s.Within(ctx, s.Timeout)
	defer cancel()
	u := replicaops.Unattended{Stamp: schema.Resyncing.Of(s.Res, x.node).Read(x.tree).Stamp, NeedsKept: needsKept}
	if err := u.Invalidate(ctx, s); err != nil {
		return err
	}
	return x.finish(s.Res, nil)
}

// resume follows an invalidation that has failed, or during which marsd has ended. It completes one that has discarded the
// replica, and takes any other back. A switch that an administrator has turned off stays off.
func (x *resyncer) resume(ctx context.Context, r symlinktree.Resource) error {
	s, err := x.session(r).Reopen()
	switch {
	case err != nil:
		return err
	case !schema.Disk.Of(r, x.node).Exists(s.Tree):
		return x.finish(r, nil)
	case schema.SyncStatus.Of(r, x.node).Get(s.Tree) == 0 && !schema.Attach.Of(r, x.node).Get(s.Tree):
		if _, paused := poolrules.PlanResume(s.Tree, r, x.node); paused {
			return nil
		}
		return x.invalidate(ctx, s, nil)
	}
	return s.Alone(ctx, func() error {
		batch, _ := poolrules.PlanResume(s.Tree, r, x.node)
		if x.refused[r] != "" {
			return x.session(r).Apply(append(batch, change.Set(schema.Resyncing.Of(r, x.node).To(false))))
		}
		return x.finish(r, batch)
	})
}

// finish applies a batch, and removes the link that resume follows.
func (x *resyncer) finish(r symlinktree.Resource, batch []change.Op) error {
	link := schema.Resyncing.Of(r, x.node)
	if err := x.session(r).Apply(batch); err != nil {
		return err
	}
	return errors.Join(x.tree.Unlink(link.Path), x.tree.SyncDir(schema.MemberLocalDir.Of(r, x.node).Path))
}

// lossGuard refuses each change after an operation has warned of a loss.
type lossGuard struct {
	control.Observer
	loss error
}

func (g *lossGuard) Notify(s *control.Session, kind control.Kind, text string) {
	if kind == control.Loss {
		g.loss = fmt.Errorf("it could lose data: %s", text)
	}
	g.Observer.Notify(s, kind, text)
}

func (g *lossGuard) Confirm([]string) error { return g.loss }
