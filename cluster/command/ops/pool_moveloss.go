package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/drill"
	"mars/cluster/model/loss"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/model/verifystate"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// The new replica of a move is a copy of the primary, not of the old replica. This file keeps a move from deleting what
// only the old one has.

// compareMoved scrubs the resource before a move deletes pool disks. A refused scrub is no error: planOldDisks keeps
// disks that were not compared.
func compareMoved(ctx context.Context, s *control.Session, m rules.Move) error {
	for joins := true; joins && rules.NeedsComparison(s.Tree, s.Res, m); {
		if c := presentStatus(s); c.Silent(m.From) || !schema.IsAttached.Of(s.Res, m.From).Get(s.Tree) || rules.CheckVerifier(c) != nil {
			return nil
		}
		joins = verifystate.Read(s.Tree, s.Res).Active() // that scrub may have begun without the new replica
		order, err := orderVerify(ctx, s, schema.VerifyCompare, "")
		if err == nil {
			err = awaitVerify(ctx, s, order.Token)
		}
		if _, refused := errors.AsType[*refusal.Error](err); refused {
			s.Warn("the copies of %s were not compared: %v", s.Res, err)
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// presentStatus reads the heartbeats of the members again. A wait does not read them, so after a long copy each other
// member would seem unreachable.
func presentStatus(s *control.Session) *status.Context {
	for _, m := range status.Members(s.Tree, string(s.Res)) {
		if _, err := s.Tree.Rescan(schema.HostStatusDir.Of(m).Path); err != nil {
			s.Detail("read the heartbeat of %s: %v", m, err)
		}
	}
	return s.Status()
}

// checkMoveLoss refuses to begin a move that is known to lose data.
func checkMoveLoss(s *control.Session, to schema.PlacedReplica) error {
	kinds, obstacle := loss.Blocks, transferObstacle(s, to)
	if obstacle != nil {
		kinds |= loss.Snapshots | loss.RecoveryWindow
	}
	lost := lossOn(s, kinds, to.Replaces)
	if err := RefuseLoss(s, lost, obstacle); err != nil {
		return err
	}
	if s.DryRun || s.NoWait { // else the end of the membership states it
		warnLoss(s, lossOn(s, kinds|loss.KeptSectors|loss.OutnumberedBlocks, to.Replaces))
	}
	if s.DryRun && obstacle == nil && hasRecoveryWindow(s, to.Replaces) {
		s.Plan("would copy the snapshots and the recovery window of %s to %s", to.Replaces, to.Host)
	}
	return nil
}

// transferObstacle returns why a new replica cannot get the snapshots and the recovery window of the old one.
func transferObstacle(s *control.Session, to schema.PlacedReplica) error {
	if to.Replaces != "" && presentStatus(s).Silent(to.Replaces) {
		return fmt.Errorf("%s does not answer", to.Replaces)
	}
	return loss.CheckTransfer(s.Tree, s.Res, to)
}

// hasRecoveryWindow reports whether a member has snapshots or a retention.
func hasRecoveryWindow(s *control.Session, host string) bool {
	for at := range schema.Snapshot.Row.In(s.Tree.List(schema.StatusDir.Of(s.Res, host).Path)) {
		if !drill.OwnsSnapshot(at.Key, schema.Snapshot.Of(s.Res, host, at.Key).Get(s.Tree).Temporary) {
			return true
		}
	}
	return schema.Retained.Of(s.Res, host).Exists(s.Tree)
}

// transferRecoveryWindow lets the new replica copy the snapshots and the recovery window of the old one. It refuses if
// the end of the move would lose data nevertheless.
func transferRecoveryWindow(ctx context.Context, s *control.Session, m rules.Move) error {
	to, moving := schema.Placed.Of(s.Res).Get(s.Tree).Replacing(m.From)
	if !moving || !schema.Disk.Of(s.Res, m.From).Exists(s.Tree) {
		return nil
	}
	if err := RefuseLoss(s, lossOn(s, loss.Blocks, m.From), nil); err != nil || !hasRecoveryWindow(s, m.From) {
		return err
	}
	obstacle := transferObstacle(s, to)
	if obstacle == nil {
		earlier := to.Transfer != "" && !schema.TransferTo(s.Tree, s.Res, to).Ended()
		report, err := awaitTransfer(ctx, s, to)
		if err == nil && report.Phase == schema.TransferDone && earlier && len(lossOn(s, loss.Snapshots, m.From)) > 0 {
			return transferRecoveryWindow(ctx, s, m) // the transfer of an earlier command lacks the snapshots that were taken since
		}
		if err != nil || report.Phase == schema.TransferDone {
			return err
		}
		obstacle = errors.New(report.Text)
	}
	return RefuseLoss(s, lossOn(s, loss.Snapshots|loss.RecoveryWindow, m.From), obstacle)
}

// awaitTransfer requests a transfer unless one runs, and waits for its end. It waits for an old replica that holds its
// replay back only if the move would otherwise be refused.
func awaitTransfer(ctx context.Context, s *control.Session, to schema.PlacedReplica) (report schema.TransferReport, err error) {
	if to.Transfer == "" || schema.TransferTo(s.Tree, s.Res, to).Ended() {
		order := func(r *schema.PlacedReplica) { r.Transfer = pool.NewID() }
		if err := s.Alone(ctx, func() error { return s.Apply(rules.PlanChangeReplica(s.Tree, s.Res, to.Host, order)) }); err != nil {
			return report, err
		}
	}
	from := to.Replaces
	held := !schema.Connect.Of(s.Res, from).Get(s.Tree) || !schema.AllowReplay.Of(s.Res, from).Get(s.Tree) ||
		schema.ReplayDelay.Of(s.Res, from).Get(s.Tree) > 0
	skipsWait := held && (s.Force || len(lossOn(s, loss.Snapshots|loss.RecoveryWindow, from)) == 0)
	what := fmt.Sprintf("%s has the snapshots and the recovery window of %s", to.Host, from)
	err = awaitReplicas(ctx, s.Measuring(control.InWords), what, []schema.PlacedReplica{to}, func(schema.PlacedReplica) string {
		now, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(to.Host) // another command may have requested a transfer, or ended the move
		report = schema.TransferTo(s.Tree, s.Res, now)
		if report.Ended() || now.Replaces == "" || (report.Phase == schema.TransferWaits && skipsWait) {
			return ""
		}
		return cmp.Or(report.Text, to.Host+" has not begun")
	})
	return report, err
}

// passProtection turns off the protection of the old replica, which is on this node, and requests that of the new one.
func passProtection(ctx context.Context, s *control.Session, m rules.Move) error {
	if m.From != s.Node {
		return nil
	}
	protected := setting.Protection.InForce(s.Tree, s.Res, s.Node) || schema.Protected.Of(s.Res, s.Node).Get(s.Tree)
	if !protected {
		return nil
	}
	if !rules.IsCancellation(s.Tree, s.Res, m) {
		order := func(r *schema.PlacedReplica) { r.Protect = true }
		if err := s.Alone(ctx, func() error { return s.Apply(rules.PlanChangeReplica(s.Tree, s.Res, m.To, order)) }); err != nil {
			return err
		}
	}
	return SetProtection(ctx, s.On(m.From).Consenting(), false) // the new replica has the recovery window
}

// awaitProtection waits until a new replica has taken the protection over, and then withdraws that request.
func awaitProtection(ctx context.Context, s *control.Session, host string) error {
	to, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(host)
	if !to.Protect {
		return nil
	}
	wait, cancel := s.Within(ctx, leaveGrace)
	defer cancel()
	if awaitReplicas(wait, s, host+" protects its recovery window", []schema.PlacedReplica{to}, func(schema.PlacedReplica) string {
		if schema.Protected.Of(s.Res, host).Get(s.Tree) {
			return ""
		}
		return "marsd has not confirmed it"
	}) != nil {
		s.Warn("%s does not protect its recovery window yet; check with marsadm status, or run marsadm set-protection %s on there", host, s.Res)
		return nil
	}
	s.Inform("%s protects its recovery window and its snapshots of %s against other nodes", host, s.Res)
	return s.Alone(ctx, func() error {
		return s.Apply(rules.PlanChangeReplica(s.Tree, s.Res, host, func(r *schema.PlacedReplica) { r.Protect = false }))
	})
}

// planOldDisks releases the pool disks of the old replica, or keeps them if they can have the only right content.
func planOldDisks(s *control.Session, m rules.Move) []change.Op {
	if rules.NeedsComparison(s.Tree, s.Res, m) || len(lossOn(s, loss.Blocks, m.From)) > 0 {
		s.Warn("%s keeps its disks of %s, because no scrub has proven the copy of %s equal to them", m.From, s.Res, m.To)
		return rules.PlanKeepMoved(s.Tree, s.Res, m.From)
	}
	if len(lossOn(s, loss.OutnumberedBlocks, m.From)) > 0 {
		s.Warn("%s keeps its disks of %s, because only an unverified copy has outvoted them", m.From, s.Res)
		return rules.PlanKeepMoved(s.Tree, s.Res, m.From)
	}
	return rules.PlanReleaseMoved(s.Tree, s.Res, m.From)
}
