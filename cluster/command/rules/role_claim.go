package rules

import (
	"fmt"
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// This file has the rules for a manual role change of a resource with automatic failover.

func roleRecord(t symlinktree.Reader, r symlinktree.Resource) schema.RoleRecord {
	return failover.RoleRecord(t, r, status.Members(t, string(r)))
}

// silentHolder returns the unreachable member that holds the role record; "" if there is none.
func silentHolder(t symlinktree.Reader, r symlinktree.Resource, silent []string) string {
	if record := roleRecord(t, r); slices.ContainsFunc(silent, record.HeldBy) && status.IsMember(t, string(r), record.Holder) {
		return record.Holder
	}
	return ""
}

// CheckStandby refuses a host that needs force to claim the role record.
func CheckStandby(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	record := roleRecord(t, r)
	why := failover.WhyNoStandby(t, r, record, host)
	if why == "" || record.Holder == host || !record.HeldBy(record.Holder) {
		return nil
	}
	hint := "bring " + record.Holder + " back"
	if standbys := failover.Standbys(t, r, record); len(standbys) > 0 {
		hint = fmt.Sprintf("on %s: marsadm failover %s", standbys[0], r)
	} else if enrolled := failover.StandbyHint(t, r, record); enrolled != "" {
		hint = enrolled + "; or " + hint
	}
	return refusal.WouldLoseData.New(
		fmt.Sprintf("%s; or switch %s off, and accept an unbounded loss: marsadm failover --force %s", hint, record.Holder, r),
		"%s has not released the primary role, and can have continued without %s, which is no standby (last reason: %s)", record.Holder, host, why)
}

// CheckQuorum refuses a host that cannot reach the voters.
func CheckQuorum(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if failover.RecordApplies(t, r, status.Members(t, string(r))) && schema.FailoverState.Of(r, host).Get(t).NoQuorum {
		return noQuorum(host)
	}
	return nil
}

// CheckVotersAnswer refuses a handover without a quorum, because that would leave no primary. marsd asks the voters only when it
// needs them, so their links count, too.
func CheckVotersAnswer(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if roleRecord(t, r).HeldBy(host) {
		return nil
	}
	return CheckDemotion(t, r, host)
}

// CheckDemotion refuses to demote the primary without a quorum, because not even that node could be promoted again.
func CheckDemotion(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if !failover.RecordApplies(t, r, status.Members(t, string(r))) {
		return nil
	}
	silent := func(node string) bool { return silentBeside(t, node, host) }
	own := failover.VoterOf(t, host)
	lacksLeader := own.Votes && own.Leader == ""
	if lacksLeader || !failover.QuorumOf(t, silent).Exists {
		return noQuorum(host)
	}
	return CheckQuorum(t, r, host)
}

func noQuorum(host string) error {
	return refusal.New(failover.QuorumHint, "a change of the primary role needs a quorum of the voters, and %s cannot reach one", host)
}

// CheckSilentHolder refuses a handover from an unreachable holder, unless host is its standby.
func CheckSilentHolder(t symlinktree.Reader, r symlinktree.Resource, host string, silent []string) error {
	if silentHolder(t, r, silent) == "" {
		return nil
	}
	return CheckStandby(t, r, host)
}

// checkClaim refuses a forced failover that ends at end, if its claim needs force.
func checkClaim(t symlinktree.Reader, r symlinktree.Resource, host string, end logfile.Position) error {
	record := roleRecord(t, r)
	released, err := logfile.ParsePosition(record.End)
	if err == nil && record.Phase == schema.RoleReleased && record.Holder != host && released.Passed(end) {
		return refusal.WouldLoseData.New(fmt.Sprintf("bring %s back, or accept the loss: marsadm failover --force %s", record.Holder, r),
			"%s has released the primary role at %s, but the reachable logs end at %s", record.Holder, released, end)
	}
	return CheckStandby(t, r, host)
}

// boundByRecord replaces what the sync mode promises, because a holder continues without each member that is no standby.
// The last record of the old primary counts also after its voters were replaced.
func (f *Failover) boundByRecord(t symlinktree.Reader, r symlinktree.Resource, host string) {
	if !failover.RecordApplies(t, r, status.Members(t, string(r))) && !schema.Role.Of(r, f.Old).Get(t).Active() {
		return
	}
	record := roleRecord(t, r)
	f.KeepsConfirmed = false
	if record.HeldBy(f.Old) && failover.WhyNoStandby(t, r, record, host) == "" && !f.Unlogged && len(f.Lacks) == 0 {
		f.KeepsConfirmed, f.standbyOf = record.Limits.Sync > 0, record
	}
}

// WithdrawBound withdraws the bound of the loss, unless the claimed record proves that the host was still a standby. The
// links of the plan may have been outdated. It reports whether the plan has changed.
func (f *Failover) WithdrawBound(claimed schema.RoleRecord) bool {
	_, automatic := failover.AutomaticOf(claimed)
	asStandby := automatic || (claimed.Phase == schema.RoleClaimed && !claimed.Forced)
	isNext := claimed.Group == f.standbyOf.Group && claimed.Term == f.standbyOf.Term+1
	proven := asStandby && isNext && claimed.Limits == f.standbyOf.Limits
	if !f.standbyOf.Active() || proven {
		return false
	}
	f.KeepsConfirmed = false
	f.standbyOf = schema.RoleRecord{}
	return true
}
