package ops

import (
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/loss"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

// JoinInPool makes the host a member with new disks in one of its pools. The copy goes on after it has returned. A
// member that has lost a pool disk leaves first.
func JoinInPool(ctx context.Context, s *control.Session, poolName string) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	s.AskRunning(ctx)
	if !schema.Size.Of(s.Res).Exists(s.Tree) {
		return refusal.NotFound.New(s.UnknownHint(), "there is no such resource")
	}
	if err := finishMembership(ctx, s); err != nil {
		return err
	}
	if offer, _ := pool.OfferOf(s.Tree, s.Host, poolName); offer.Problem != "" {
		return refusal.New("mount or repair the pool. If you have replaced its storage: marsadm reset-pool "+input.ShellWord(poolName),
			"pool %s on %s: %s", poolName, s.Host, offer.Problem)
	}
	if schema.PoolReport.Of(s.Res, s.Host).Get(s.Tree).Lost && pool.IsMember(s.Tree, s.Res, s.Host) {
		if err := leaveWithLostDisk(ctx, s, poolName); err != nil || s.DryRun {
			return err
		}
	}
	if isInPool(s, poolName) && schema.IsAttached.Of(s.Res, s.Host).Get(s.Tree) {
		s.Done("%s is a member of %s already", s.Host, s.Res)
		return nil
	}
	if schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) {
		if isInPool(s, poolName) {
			return refusal.Exists.New("marsadm up "+string(s.Res), "%s is a member already, but its disk is not attached", s.Host)
		}
		return refusal.Exists.New(fmt.Sprintf("marsadm move %s %s NODE moves the replica to a pool of another node, and can move it back", s.Res, s.Host),
			"%s is a member already, with the disk %s", s.Host, schema.Disk.Of(s.Res, s.Host).Get(s.Tree))
	}
	warnIfNotCallable(s)
	err := s.Alone(ctx, func() (err error) {
		if !slices.Contains(rules.HostsOf(pool.Replicas(s.Tree, s.Res)), s.Host) {
			_, err = beginMove(s, rules.Move{To: s.Host, Pool: poolName})
		}
		return err
	})
	if err != nil || s.DryRun {
		return err
	}
	replica, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(s.Host)
	if err := awaitJoined(ctx, s, replica); err != nil {
		return err
	}
	if err := s.AwaitLinks(ctx, "the disk is open", control.Reads(schema.IsAttached.Of(s.Res, s.Host), true)); err != nil {
		return err
	}
	s.Done("%s copies resource %s to its pool %s; marsadm view %[2]s shows the progress", s.Host, s.Res, replica.Pool)
	return nil
}

// leaveWithLostDisk ends the membership of the host, if a new replica can follow.
func leaveWithLostDisk(ctx context.Context, s *control.Session, poolName string) error {
	t := s.Tree.Snapshot()
	left := change.After(t, append(rules.PlanLeft(t, s.Res, s.Host), rules.PlanLeave(t, s.Res, s.Host)...)...)
	_, noReplica := rules.PlanMove(left, s.Res, rules.Offers(s.Status()), rules.Move{To: s.Host, Pool: poolName}, pool.NewID)
	if err := rules.CheckNotPrimary(t, s.Res, s.Host, false); err != nil {
		return err
	}
	if err := rules.CheckUnprotected(t, s.Res, s.Host, "leave it"); err != nil {
		return err
	}
	if noReplica != nil {
		return noReplica
	}
	// marsd can still have the deleted disk open.
	if len(rules.CensusOf(s.Status()).In(pool.Sound)) == 0 {
		return refusal.WouldLoseData.New("marsadm why "+string(s.Res), "no running member has a healthy copy")
	}
	if only := rules.LogsOnlyAt(t, s.Res, s.Host); only.Bytes > 0 && !rules.OnlyUnpublished(s.Status(), only, s.Host) && !s.Force {
		return refusal.WouldLoseData.New("--force accepts the loss", "%s has writes that no other member has", s.Host)
	}
	if lost := lossOn(s, loss.Everything|loss.OutnumberedBlocks, s.Host); len(lost) > 0 && !s.Force {
		return refusal.WouldLoseData.New("--force accepts the loss", "it would lose %v", lost)
	}
	if s.DryRun {
		s.ChangeSet.NoteChange()
		s.Plan("would take %s out of %s, and let it join with new disks", s.Host, s.Res)
		return nil
	}
	if err := Down(ctx, s); err != nil {
		return err
	}
	return LeaveResource(ctx, s.Consenting()) // the checks above have refused each loss
}

// isInPool reports whether the host has a replica in a pool; in any pool if poolName is empty.
func isInPool(s *control.Session, poolName string) bool {
	replica, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(s.Host)
	return pool.IsMember(s.Tree, s.Res, s.Host) && (poolName == "" || poolName == replica.Pool)
}
