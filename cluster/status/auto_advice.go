package status

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/failover"
	"mars/cluster/model/loss"
	"mars/internal/format/schema"
)

// This file changes the advice of other conditions where marsd acts by itself, or where a command would be refused.

// reviseFailoverAdvice fits the findings to automatic failover. r can be nil.
func reviseFailoverAdvice(x *finder, r *AutoFailoverReport) {
	if r == nil || r.Holder == "" {
		return
	}
	for i := range x.Findings {
		switch f := &x.Findings[i]; f.Name {
		case CondPrimarySilent.Name, condPrimarySilentPartial.Name:
			f.Effect = failoverAdvice(x, r)
			if !r.Ready && x.Silent(r.Holder) {
				f.Worse(Critical) // the operator relies on a failover
			}
		case condFetchPausedSilent.Name:
			f.Effect = failoverAdvice(x, r) + ". If " + x.Designated() + " comes back: marsadm resume-fetch " + string(x.Res)
		case condDeviceWaits.Name:
			if x.Silent(x.Designated()) {
				f.Effect = "its requests wait, and fail after nbd-dead-timeout; " + failoverAdvice(x, r)
			}
		case CondOldPrimarySilent.Name, condSplitBrainSilent.Name:
			if loss.Deposed(x.Tree, x.Res, f.About) {
				f.Effect = f.About + " is fenced. When it is back, it saves its lost writes, and rejoins without a command"
			}
		case condDeviceStale.Name:
			if loss.Deposed(x.Tree, x.Res, f.About) && !schema.OpenOrder.Of(x.Res, f.About).Exists(x.Tree) {
				f.Problem = "the device on " + f.About + " is stale: the resource has failed over to " + r.Holder
				f.Effect = "each request fails. Stop the application there, and start it on " + r.Holder + ". The rejoin does not wait for that"
			}
		}
	}
	sort(x.Findings)
}

// failoverAdvice tells how the resource gets a successor for its unreachable primary.
func failoverAdvice(x *finder, r *AutoFailoverReport) string {
	switch {
	case !x.Silent(r.Holder):
		return r.Holder + " holds the primary role according to the voters"
	case r.Ready:
		return fmt.Sprintf("%s is promoted automatically after %s, or after a minute if marsd was stopped cleanly. "+
			"To fail over now, on %s: marsadm failover %s",
			strings.Join(r.Standbys, " or "), r.afterText(), r.Standbys[0], x.Res)
	case !failover.QuorumOf(x.Tree, x.Silent).Exists:
		return "no member can be promoted without a quorum of the voters"
	case len(r.Standbys) > 0:
		return fmt.Sprintf("%s. If %s stays down, fail over on %s: marsadm failover %s", r.Obstacle, r.Holder, r.Standbys[0], x.Res)
	}
	if hint := failover.StandbyHint(x.Tree, x.Res, failover.RoleRecord(x.Tree, x.Res, x.Members)); hint != "" {
		return fmt.Sprintf("%s. Otherwise switch %s off, and accept an unbounded loss: marsadm failover --force %s", hint, r.Holder, x.Res)
	}
	return fmt.Sprintf("no member is a standby, so %s may have continued alone. If it stays down, switch it off, "+
		"and accept an unbounded loss: marsadm failover --force %s", r.Holder, x.Res)
}

// findRejoins reports the losers of a split brain if all of them rejoin without a command.
func findRejoins(x *finder, losers []string) bool {
	needsCommand := func(m string) bool { return !loss.RejoinExpected(x.Tree, x.Res, m) }
	if len(losers) == 0 || slices.ContainsFunc(losers, needsCommand) {
		return false
	}
	for _, m := range losers {
		x.Add(CondSplitBrainRejoins, schema.Replay.Of(x.Res, m).Path, "member", m)
	}
	return true
}

// rejoinHint tells why members do not rejoin without a command, as further sentences of an effect.
func rejoinHint(x *finder) (hint string) {
	for _, m := range x.Members {
		if problem := schema.Rejoin.Of(x.Res, m).Get(x.Tree).Problem; problem != "" {
			hint += ". " + m + " does not rejoin by itself: " + problem
		}
	}
	return hint
}

// keepsDesignated reports whether the branch of the designated member has to survive, even if it has no writes yet.
func keepsDesignated(x *finder) bool {
	record := failover.RoleRecord(x.Tree, x.Res, x.Members)
	last, automatic := failover.AutomaticOf(record)
	return record.Active() && automatic && last.To == x.Designated()
}
