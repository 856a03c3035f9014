package controller

import (
	"context"
	"errors"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
)

// An invalidation by marsd has one durable state, the link resyncing. While that is 1, the worker keeps the disk
// closed, whatever the switches say. Only this file writes the link.

var errOverruled = errors.New("an administrator has detached or promoted the replica meanwhile")

// begin invalidates the replica unless that loses data. After a failure, an intact replica is open again.
func (x *resyncer) begin(ctx context.Context, s *control.Session, u ops.Unattended) error {
	u.Lossless = true
	u.Close = func() error { return x.close(u.SaveLost == nil) }
	err := x.invalidate(ctx, s, u)
	if err == nil || ctx.Err() != nil || !x.isClosed() {
		return err
	}
	if x.isDiscarded() {
		return err // a later pass completes it
	}
	return errors.Join(err, x.open())
}

// complete finishes an invalidation that has discarded the replica.
func (x *resyncer) complete(ctx context.Context) error {
	defer func() { x.attempted = time.Now() }()
	s, err := x.session(x.res).Reopen()
	if err != nil {
		return err
	}
	begun := schema.Resyncing.Of(x.res, x.node).Read(x.Tree).Stamp
	isClosed := func() error { return nil }
	return x.invalidate(ctx, s, ops.Unattended{Close: isClosed, Begun: begun})
}

// invalidate does what marsadm invalidate does, and then opens the disk. It gives way to an administrator at once.
func (x *resyncer) invalidate(ctx context.Context, s *control.Session, u ops.Unattended) error {
	ctx, cancel := s.Within(ctx, s.Timeout)
	defer cancel()
	ctx, overrule := context.WithCancelCause(ctx)
	defer overrule(nil)
	go func() {
		for wait.Sleep(ctx, resyncAwaitInterval) == nil {
			if x.isPromoted() || x.isDetached() {
				overrule(errOverruled)
			}
		}
	}()
	if err := u.Invalidate(ctx, s); err != nil {
		return err
	}
	return x.open()
}

func (x *resyncer) isClosed() bool { return schema.Resyncing.Of(x.res, x.node).Get(x.Tree) }

// isDiscarded reports whether the replica has to be copied again. If that is not known, the disk must stay closed.
func (x *resyncer) isDiscarded() bool {
	err := x.rescan()
	return err != nil || member.Read(x.Tree, x.res, x.node).Invalidated()
}

// rescan gives marsd the links that an operation has written, because their events can be late.
func (x *resyncer) rescan() error {
	_, err := x.Tree.Rescan(x.res.Dir(), schema.TodoDir.Of(x.res, x.node).Path)
	return err
}

func (x *resyncer) isDetached() bool { return !schema.Attach.Of(x.res, x.node).Get(x.Tree) }

// isPromoted reports whether the replica is to become primary, as it is or with its pre-resync snapshot.
func (x *resyncer) isPromoted() bool {
	restores := schema.KeptStateOrder.Of(x.res, x.node).Is(x.Tree, schema.RestoreState)
	return restores || schema.Primary.Of(x.res).Is(x.Tree, x.node)
}

// close makes the worker close the disk. spare tells whether the resync pauses for its pre-resync snapshot: that of a
// rejoin is a discarded branch, which is worth no pause.
func (x *resyncer) close(spare bool) error {
	batch := change.Mkdirs(schema.MemberLocalDir.Of(x.res, x.node))
	if link := schema.SpareKeptState.Of(x.res, x.node); spare {
		batch = append(batch, change.Set(link.To(schema.SparedByMarsd)))
	} else {
		batch = append(batch, rules.DeleteAll(x.Tree, link.Path)...)
	}
	x.refused = ""
	return x.apply(append(batch, change.Set(schema.Resyncing.Of(x.res, x.node).To(true))))
}

// open ends the invalidation or its refusal, so that only the switches count again.
func (x *resyncer) open() error {
	if err := x.rescan(); err != nil {
		return err
	}
	// The request of a marsadm invalidate stays: that command has detached the disk.
	if order := schema.KeptStateOrder.Of(x.res, x.node); order.Is(x.Tree, schema.KeepState) && !x.isDetached() {
		x.logWrite(order.Path, x.Tree.Delete(order.Path))
	}
	link := schema.Resyncing.Of(x.res, x.node)
	defer x.host.Wake(x.res)
	return errors.Join(x.Tree.Unlink(link.Path), x.Tree.SyncDir(schema.MemberLocalDir.Of(x.res, x.node).Path))
}

// refuse records that the invalidation would lose data.
func (x *resyncer) refuse() error {
	batch := change.Mkdirs(schema.MemberLocalDir.Of(x.res, x.node))
	return x.apply(append(batch, change.Set(schema.Resyncing.Of(x.res, x.node).To(false))))
}

// oldSwitches returns the operations that turn on what a marsd before 0.7 has turned off for its invalidation. It gave
// those switches the stamp of the link resyncing.
func (x *resyncer) oldSwitches() (batch []change.Op) {
	begun := schema.Resyncing.Of(x.res, x.node).Read(x.Tree).Stamp
	for _, sw := range rules.CloseOrder {
		link := sw.Of(x.res, x.node)
		if now := link.Read(x.Tree); !now.V && now.Stamp == begun {
			batch = append(batch, change.Set(link.To(true)))
		}
	}
	return batch
}

func (x *resyncer) apply(batch []change.Op) error {
	defer x.host.Wake(x.res)
	return x.session(x.res).Apply(batch)
}
