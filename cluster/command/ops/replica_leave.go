package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/loss"
	"mars/cluster/model/membership"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// checkSilent refuses to remove another host by force if it has been heard after since and uses its disk: it would
// write its links again.
func checkSilent(s *control.Session, since symlinktree.Stamp) error {
	last, ok := schema.Time.Of(s.Host).Lookup(s.Tree)
	if s.Host == s.Node || !schema.Attach.Of(s.Res, s.Host).Get(s.Tree) || !ok || last <= since {
		return nil
	}
	return refusal.InUse.New(fmt.Sprintf("on %s: marsadm down %s; marsadm leave-resource %s", s.Host, s.Res, s.Res),
		"%s is alive and uses its disk; --force takes out only an unreachable host", s.Host)
}

// LeaveResource ends the membership of the host.
func LeaveResource(ctx context.Context, s *control.Session) error {
	err := s.Alone(ctx, func() error { return leaveResource(ctx, s) })
	if !schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) {
		s.Units.Remove(ctx, s) // it takes the same lock
	}
	return err
}

func leaveResource(ctx context.Context, s *control.Session) error {
	if end := membership.Leave(s.Tree, s.Res, s.Host); end.State == membership.Decided {
		return repeatEnd(ctx, s, end)
	}
	if s.Host == s.Node && setting.Protection.InForce(s.Tree, s.Res, s.Host) { // before the advice to detach, which closes the recovery window
		return rules.CheckUnprotected(s.Tree, s.Res, s.Host, "leave it")
	}
	if err := rules.CheckLeave(s.Tree, s.Res, s.Host, s.Host != s.Node, s.Force); err != nil {
		return err
	}
	asked := s.Tree.Clock().Now()
	if _, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil && !s.Force {
		return err
	}
	if err := rules.CheckLeave(s.Tree, s.Res, s.Host, s.Host != s.Node, s.Force); err != nil {
		return err
	}
	if err := checkSilent(s, asked); err != nil {
		return err
	}
	disks := disksOfReplica(s)
	if err := removeMember(ctx, s); err != nil {
		return err
	}
	rememberFormerDisks(s, disks)
	if len(status.Members(s.Tree, string(s.Res))) == 0 || s.DryRun {
		return nil
	}
	// The other members have to know before the last logs and links can be cleaned up.
	ctx, cancel := s.Within(ctx, leaveGrace)
	defer cancel()
	if _, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
		s.Warn("%s has left %s, but not every peer has confirmed it yet: %v", s.Host, s.Res, err)
	}
	return purgeLogs(s, false)
}

// removeMember ends the membership of the session's host, and deletes its logs and links that are not needed any more.
func removeMember(ctx context.Context, s *control.Session) error {
	if err := rules.CheckUnprotected(s.Tree, s.Res, s.Host, "leave it"); err != nil && s.Host == s.Node {
		return err
	}
	if err := confirmLossOfMember(s); err != nil {
		return err
	}
	warnEndOfDuties(s)
	warnStopsConfirming(s, planLeave(s))
	end := schema.Ending{ID: schema.MemberID.Of(s.Res, s.Host).Get(s.Tree).ID, Node: s.Node}
	if err := s.Quietly().Apply(append(rules.PlanEndedSettings(s.Status(), s.Host), change.Set(schema.Leaving.Of(s.Res, s.Host).To(end)))); err != nil {
		return err
	}
	writeBackOwnLog(ctx, s)
	return deleteMember(ctx, s)
}

// confirmLossOfMember needs consent if the session's host has data that no other member has. The last member keeps the
// content on its disk.
func confirmLossOfMember(s *control.Session) error {
	kinds := (loss.Everything | loss.OutnumberedBlocks) &^ (loss.Volumes | loss.Retention)
	return s.RequireConsent(control.Hazard{
		Effects: slices.Concat(
			lossOnlyHere(s, rules.DiskWords(s.Tree, s.Res, s.Host)),
			lossSentences(s, lossOn(s, kinds, s.Host)),
			lossOfPreResyncSnapshot(s),
		),
		Question: fmt.Sprintf("Take %s out of %s?", s.Host, s.Res),
	})
}

// warnEndOfDuties states what no member does after the session's host has left.
func warnEndOfDuties(s *control.Session) {
	if rules.OthersOf(s.Tree, s.Res, s.Host) == "" {
		s.WarnOfLoss("%s is the last member: all %d bytes of the resource are discarded (its disk stays as it is)",
			s.Host, rules.DataSize(s.Tree, s.Res))
	}
	policies := rules.ReadPolicies(s.Status())
	next, continues := rules.NextArchiveWriter(policies, s.Host)
	if !continues || !next.Covers(policy.Retention, policies.Member(s.Host).Settings) {
		warnLoss(s, lossOn(s, loss.Retention, s.Host))
	}
	if continues && !policies.Member(next.Host).Has(policy.Archive) {
		s.WarnOfLoss("the archive of %s has a gap until %s continues it with a full image", s.Res, next.Host)
	}
}

// writeBackOwnLog closes the disk of a primary that leaves by force, unless the device is open. It warns unless the
// host confirms the writeback.
func writeBackOwnLog(ctx context.Context, s *control.Session) {
	t := s.Tree
	r := s.Res
	h := s.Host
	wasPrimary := schema.IsPrimary.Of(r, h).Get(t)
	if wasPrimary && h == s.Node && s.DaemonRuns() && rules.CheckDeviceClosed(t, r, false) == nil {
		err := detach(ctx, s, []string{h})
		if _, readErr := t.Rescan(rules.ResourceDirs(t, r)...); err != nil || readErr != nil {
			s.Detail("the disk is not known to be closed: %v", errors.Join(err, readErr))
		} else if s.DryRun {
			return
		}
	}
	unconfirmed := schema.LogRecovered.Of(r, h).Is(t, false) || schema.IsPrimary.Of(r, h).Get(t)
	if unconfirmed || (wasPrimary && s.Status().Amounts(h).ReplayRest() > 0) {
		s.WarnOfLoss("the disk of %s can lack the last writes to %s, because %[1]s has not confirmed their writeback", h, r)
	}
}

// deleteMember decides that the host leaves, deletes its links, and then its logs. If marsd still needs these, it
// completes the command later.
func deleteMember(ctx context.Context, s *control.Session) error {
	decide := change.Set(schema.Disk.Of(s.Res, s.Host).Path, symlinktree.Deleted) // with a new stamp, also after an unfinished join
	rest := slices.DeleteFunc(planLeave(s), func(o change.Op) bool { return o.Path == decide.Path })
	if err := s.Apply(append([]change.Op{decide}, rest...)); err != nil {
		return err
	}
	letRelease(ctx, s)
	if writesBack(s) {
		return nil
	}
	if err := purgeLogs(s, false); err != nil {
		return err
	}
	return s.Quietly().Apply([]change.Op{change.Delete(schema.Leaving.Of(s.Res, s.Host).Path)})
}

// planLeave deletes the links of the host, and takes it out of the placement.
func planLeave(s *control.Session) []change.Op {
	batch := append(rules.PlanLeft(s.Tree, s.Res, s.Host), rules.PlanLeave(s.Tree.Snapshot(), s.Res, s.Host)...)
	if retention := schema.Retention.Of(s.Res, s.Host); s.Host == s.Node && retention.Exists(s.Tree) {
		batch = append(batch, change.Unlink(retention.Path))
	}
	return batch
}
