package autoresync

import (
	"context"
	"errors"
	"time"

	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/ops/replicaops"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/command/rules/poolrules"
	"mars/cluster/internal/command/rules/replicarules"
	"mars/cluster/internal/command/rules/rolerules"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
)

// resync invalidates the copy if that is safe by the latest links.
func (x *resyncer) resync(ctx context.Context) error {
	r := x.res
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
	x.Log.Warn("resyncing an outdated copy", logkey.Resource, string(r))
	basis := poolrules.ResyncBasis(s.Status())
	needsKept := x.needsKept(s, poolrules.AwaitsPreResyncSnapshot(s.Status()))
	err = x.begin(ctx, s, replicaops.Unattended{NeedsKept: needsKept})
	if errors.Is(err, replicaops.ErrLossy) {
		x.refused = basis
		x.refusedAt = time.Now()
	}
	return err
}

// begin sets the link that resume follows, and invalidates the replica unless that loses data.
func (x *resyncer) begin(ctx context.Context, s *control.Session, u replicaops.Unattended) error {
	begun := append(change.Mkdirs(schema.MemberLocalDir.Of(x.res, x.node)), change.Set(schema.Resyncing.Of(x.res, x.node).To(true)))
	spare := schema.SpareKeptState.Of(x.res, x.node)
	if u.SaveLost == nil {
		begun = append(begun, change.Set(spare.To(true)))
	} else { // the pre-resync snapshot of a rejoin is a discarded branch, which is worth no pause
		begun = append(begun, rules.DeleteAll(x.Tree, spare.Path)...)
	}
	if err := x.session(x.res).Apply(begun); err != nil {
		return err
	}
	x.refused = ""
	u.Lossless = true
	return x.invalidate(ctx, s, u)
}

// invalidate does what marsadm invalidate does. After an error, resume continues.
func (x *resyncer) invalidate(ctx context.Context, s *control.Session, u replicaops.Unattended) error {
	ctx, cancel := s.Within(ctx, s.Timeout)
	defer cancel()
	u.Stamp = schema.Resyncing.Of(s.Res, x.node).Read(x.Tree).Stamp
	if err := u.Invalidate(ctx, s); err != nil {
		return err
	}
	return x.finish(nil)
}

// resume follows an invalidation that has failed, or during which marsd has exited. It completes one that has discarded
// the replica, and undoes any other. A switch that an administrator has turned off stays off.
func (x *resyncer) resume(ctx context.Context) error {
	defer func() { x.resumed = time.Now() }()
	r := x.res
	s, err := x.session(r).Reopen()
	switch {
	case err != nil:
		return err
	case !schema.Disk.Of(r, x.node).Exists(s.Tree):
		return x.finish(nil)
	case schema.SyncStatus.Of(r, x.node).Get(s.Tree) == 0 && !schema.Attach.Of(r, x.node).Get(s.Tree):
		if _, paused := replicarules.PlanResume(s.Tree, r, x.node); paused {
			return nil
		}
		return x.invalidate(ctx, s, replicaops.Unattended{})
	}
	return s.Alone(ctx, func() error {
		batch, _ := replicarules.PlanResume(s.Tree, r, x.node)
		if x.refused != "" {
			return x.session(r).Apply(append(batch, change.Set(schema.Resyncing.Of(r, x.node).To(false))))
		}
		return x.finish(batch)
	})
}

// finish applies a batch, and removes the link that resume follows.
func (x *resyncer) finish(batch []change.Op) error {
	r := x.res
	link := schema.Resyncing.Of(r, x.node)
	if err := x.session(r).Apply(batch); err != nil {
		return err
	}
	return errors.Join(x.Tree.Unlink(link.Path), x.Tree.SyncDir(schema.MemberLocalDir.Of(r, x.node).Path))
}

// needsKept reports whether the pre-resync snapshot is needed: the replica is consistent, and no other secondary is.
// With always the other secondaries do not count.
func (x *resyncer) needsKept(s *control.Session, always bool) func() bool {
	consistent := rolerules.Usable(s.Tree, x.res, x.node)
	return func() bool { return consistent && (always || !poolrules.HasOtherSecondary(x.session(x.res).Status())) }
}
