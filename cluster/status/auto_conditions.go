package status

import (
	"fmt"
	"slices"
	"strconv"

	"mars/cluster/model/failover"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// autoFailoverConditions is the part of Conditions about automatic failover.
var autoFailoverConditions table

// The conditions of autoFailoverConditions.
var (
	condNoQuorum = autoFailoverConditions.add("no-quorum", Critical, "", "{host} sees no quorum of the voters: {cause}",
		"resources with automatic failover cannot change their primary, and their applications wait if a standby "+
			"fails or marsd restarts{look}. If these voters are lost for good, switch them off, then: marsadm "+
			"set-voters --force none",
		"{command}", "{at}")
	condVoterMissing = autoFailoverConditions.add("voter-missing", Warning, "", "the voter {member} is missing: {cause}",
		"one more failure can cost the quorum{look}. If {member} is lost for good, name another node with marsadm "+
			"set-voters",
		"{command}", "{member}", lostContact, expectedInDrain)
	condVoterRemoved = autoFailoverConditions.add("voter-removed", Warning, "", "the voter {former} has left the cluster",
		"one more failure can cost the quorum. {hint}",
		"{command}", "{on}")
	condFenced = autoFailoverConditions.add("fenced", Critical, "",
		"the primary {member} is fenced, because it reaches neither all its standbys nor the voters",
		"its requests wait, because a standby may have been promoted. "+
			"Restore its connection to the standbys or to the voters{look}",
		"{command}", "{at}")
	CondNoStandby = autoFailoverConditions.add("no-standby", Warning, "", "automatic failover is not possible: {cause}",
		"if the primary fails, the resource stays down until you fail over by hand{alone}",
		"{command}", "{host}", expectedInDrain, tooFewMembers, PassingShortage)
	condSyncCopiesMissing = autoFailoverConditions.add("sync-copies-missing", Warning, "",
		"sync mode {mode} needs {wanted} copies, but the resource has {count}",
		"commits are confirmed with fewer copies, as min-copies allows. Add a copy with marsadm join-resource on another "+
			"node, or lower the mode",
		"marsadm set-sync-mode {res} sync {others}", "{host}", tooFewMembers)
	condFailoverPaused = autoFailoverConditions.add("failover-paused", Warning, "",
		"marsd has paused automatic failover after three failovers within an hour",
		"if the primary fails, the resource stays down until you fail over by hand. "+
			"Before the action, remove the cause that marsadm history {res} shows",
		"marsadm set-auto-failover {res} on", "{host}")
	condFailedOver  = autoFailoverConditions.add("failed-over", Info, "", "{age} ago the resource {event}", "{saved}", "", "")
	condUserMissing = autoFailoverConditions.add("user-missing", Info, "",
		"the device was in use before the failover to {member}, and is unused now",
		"a failover starts only an application that follows the primary role. Start any other one on {member}",
		"", "")
	CondSplitBrainRejoins = autoFailoverConditions.add("split-brain-rejoins", Warning, "",
		"{member} has writes that were lost in an automatic failover",
		"marsd saves them, and {member} rejoins {primary} without a command. Watch for the split brain to clear",
		"marsadm view --watch {res}", "{member}", InProgress)
)

// isAboutAutoFailover reports whether a condition is about automatic failover.
func isAboutAutoFailover(name string) bool {
	return autoFailoverConditions.has(name)
}

// findAutoFailover reports what keeps a resource from serving or from failing over. r can be nil.
func findAutoFailover(x *finder, r *AutoFailoverReport) {
	if r == nil {
		return
	}
	link := schema.AutoFailover.Of(x.Res)
	set := link.Get(x.Tree)
	switch {
	case !failover.RecordApplies(x.Tree, x.Res, x.Members):
		x.Add(CondNoStandby, link.Path, "cause", r.Obstacle, "alone", "", "command", "marsadm set-voters NODE NODE NODE")
	case r.Fenced:
		at := r.Holder
		standbys := failover.StandbyNames(failover.RoleRecord(x.Tree, x.Res, x.Members).Standbys)
		if i := slices.IndexFunc(standbys, x.Silent); i >= 0 {
			at = standbys[i]
		}
		x.Findings = slices.DeleteFunc(x.Findings, func(f Finding) bool { return f.Is(condDeviceHangs) }) // an effect
		x.Add(condFenced, schema.FailoverState.Of(x.Res, r.Holder).Path, "member", r.Holder, "command", revive(x, at), "at", at,
			"look", journalHint(x, at))
	case r.Holder != "" && !x.Silent(r.Holder) && len(r.Standbys) == 0 && set.Enabled():
		findNoStandby(x, r, set)
	case !r.Ready && set.Switch == schema.FailoverOn:
		findUndecidable(x, r)
	}
	if len(r.Standbys) > 0 {
		findMissingSyncCopies(x)
	}
	if set.Flapped && set.Switch == schema.FailoverPause {
		x.Add(condFailoverPaused, link.Path, "host", x.OrderingHost(x.Host, x.Members))
	}
}

// findNoStandby advises a command only if a setting is the cause. The fault of a member has a condition of its own.
func findNoStandby(x *finder, r *AutoFailoverReport, set schema.FailoverSettings) {
	limits, alone := failover.Limits(x.Tree, x.Res), ""
	if limits.Sync > 0 && limits.MinCopies < 2 {
		alone = ". " + r.Holder + " continues without synchronous replication, so flushed writes may exist only there"
	}
	command, change := "marsadm view --watch "+string(x.Res), fmt.Sprintf("marsadm set-auto-failover %s %s", x.Res, set.Switch)
	switch {
	case limits.Sync == 0 && limits.MaxLoss == 0:
		command = change + " --max-loss=5s"
	case len(r.Excluded) == 0:
		alone += ". Run on another node: marsadm join-resource " + string(x.Res) + " DISK"
	case len(set.To) > 0 && !slices.ContainsFunc(set.To, func(m string) bool { return r.Excluded[m] != "" }):
		command = change + " --to=all"
	default:
		alone += ". Watch for the other members to be reachable and UpToDate"
	}
	x.Add(CondNoStandby, schema.FailoverState.Of(x.Res, r.Holder).Path, "member", r.Holder, "cause", r.exclusions(x.Context, x.Members),
		"alone", alone, "command", command, "host", x.OrderingHost(x.Host, x.Members))
}

// findMissingSyncCopies reports a synchronous mode that has too few members. If commits wait for them, flush-will-wait
// says that instead.
func findMissingSyncCopies(x *finder) {
	limits := failover.Limits(x.Tree, x.Res)
	copies := len(trust.FullMembers(x.Tree, x.Res))
	if copies > limits.Sync || copies < limits.MinCopies {
		return
	}
	mode := schema.SyncMode.Of(x.Res)
	x.Add(condSyncCopiesMissing, mode.Path, "mode", mode.Get(x.Tree).String(), "wanted", strconv.Itoa(limits.Sync+1),
		"count", strconv.Itoa(copies), "others", strconv.Itoa(copies-1), "host", x.OrderingHost(x.Host, x.Members))
}

// findUndecidable reports voters that all work, but could not decide on a failover, or have not recorded the primary
// within a minute. A missing voter has its own condition.
func findUndecidable(x *finder, r *AutoFailoverReport) {
	primary := x.Designated()
	lastChange := max(x.Stamp(schema.AutoFailover.Of(x.Res).Path), x.Stamp(schema.Primary.Of(x.Res).Path), x.Stamp(schema.Voters.Path))
	unrecorded := r.Holder == "" && x.is(schema.IsPrimary, primary) && x.Age(lastChange) > policyGrace
	undecidable := r.Obstacle == r.prospect(x.Context).Obstacle
	if (unrecorded || undecidable) && failover.QuorumOf(x.Tree, x.Silent).Settled {
		x.Add(CondNoStandby, schema.Voters.Path, "member", primary, "cause", r.Obstacle, "alone", journalHint(x, x.Host),
			"command", revive(x, x.Host))
	}
}

// findFailovers explains the notable failovers. r can be nil.
func findFailovers(x *finder, r *AutoFailoverReport) {
	if r == nil {
		return
	}
	for _, t := range r.Notable() {
		x.Add(condFailedOver, "", "age", wording.RoughSpan(t.Age), "event", t.Event(), "saved", t.savedText())
	}
	if r.UserMissing {
		x.Add(condUserMissing, "", "member", r.Holder)
	}
}
