package controller

import (
	"context"
	"errors"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/member"
	"mars/internal/sys/logkey"
)

// resync invalidates the copy if that is safe by the latest links.
func (x *resyncer) resync(ctx context.Context) error {
	r := x.res
	s, err := x.session(r).Reopen()
	if err != nil {
		return err
	}
	s.AskRunning(ctx)
	if err := rules.CheckResync(s.Status()); err != nil {
		return err
	}
	x.Log.Warn("resyncing an outdated copy", logkey.Because, "it cannot catch up from the logs", logkey.Resource, string(r))
	basis := rules.ResyncBasis(s.Status())
	needsKept := x.needsKept(s, rules.AwaitsPreResyncSnapshot(s.Status()))
	err = x.begin(ctx, s, ops.Unattended{NeedsKept: needsKept})
	if !errors.Is(err, ops.ErrLossy) {
		return err
	}
	x.refused = basis
	x.refusedAt = time.Now()
	return errors.Join(err, x.refuse())
}

// needsKept reports whether the pre-resync snapshot is needed: the replica is consistent, and no other secondary is.
// With always the other secondaries do not count.
func (x *resyncer) needsKept(s *control.Session, always bool) func() bool {
	consistent := member.Read(s.Tree, x.res, x.node).HasContent()
	return func() bool { return consistent && (always || !rules.HasOtherSecondary(x.session(x.res).Status())) }
}
