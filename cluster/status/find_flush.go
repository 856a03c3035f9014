package status

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// waitingMessage is published by a primary on which a FLUSH has waited for members for some seconds.
const waitingMessage = "wrn-sync-waiting"

// obstacle is the reason why a member does not confirm the log of a primary.
type obstacle struct {
	member, text string
	command, at  string // the command that removes it, and its host; empty if that needs more than one safe command
	passes       bool   // it ends by itself
	silent       bool   // only this node has measured it: the primary may still reach the member
}

// syncMode reports each primary on which a FLUSH waits for other members, or will wait. A former primary counts as long
// as it has its device. The links of an unreachable primary are outdated.
func (x *finder) syncMode() {
	for _, p := range x.r.ActualPrimaries {
		if mode := x.modeAt(p); mode.Members > 0 && !x.Silent(p) {
			x.flush(p, mode)
		}
	}
}

// modeAt returns the sync mode of a primary. The earlier mode stays in force while the link is broken, and can do so
// while another member is designated, or while members have a lease on idle clients.
func (x *finder) modeAt(primary string) symlinktree.SyncMode {
	mode := schema.SyncMode.Of(x.Res).Read(x.Tree)
	if mode.State == schema.Broken || (mode.V.Members == 0 && primary != x.Designated()) {
		return schema.SyncModeInForce.Of(x.Res, primary).Get(x.Tree)
	}
	if x.awaitsLeases(primary) {
		return schema.SyncModeInForce.Of(x.Res, primary).Get(x.Tree)
	}
	if limits := failover.Limits(x.Tree, x.Res); limits.Sync > 0 && failover.IsAutomatic(x.Tree, x.Res) {
		mode.V.Members = max(0, limits.MinCopies-1) // the primary drops the standbys that fail
	}
	return mode.V
}

// awaitsLeases reports whether a FLUSH still waits on the designated primary although a weaker mode is set.
func (x *finder) awaitsLeases(primary string) bool {
	recalled := primary == x.Designated() && failover.LeaseRecall(x.Tree, x.Res, primary) != 0
	return recalled && !failover.IsAutomatic(x.Tree, x.Res) && x.hasWaitedLong(primary)
}

// hasWaitedLong reports whether a FLUSH on primary has waited for members for some seconds.
func (x *finder) hasWaitedLong(primary string) bool {
	return slices.ContainsFunc(x.reportMessages(message.Of(x.Res, primary)), func(m MessageReport) bool {
		return m.Key == waitingMessage
	})
}

func (x *finder) flush(primary string, mode symlinktree.SyncMode) {
	var able []string
	var obstacles []obstacle
	for _, m := range x.Members {
		if m == primary {
			continue
		}
		if o := x.obstacleOf(primary, m); o.text != "" {
			o.member = m
			obstacles = append(obstacles, o)
		} else {
			able = append(able, m)
		}
	}
	unmet := mode.Patience == 0 && len(able) < mode.Members
	certain := primary == x.Node || !slices.ContainsFunc(obstacles, func(o obstacle) bool { return o.silent })
	condition, link := CondFlushWaits, schema.SyncWaiting.Of(x.Res, primary).Path
	switch {
	case x.hasWaitedLong(primary), unmet && certain && schema.SyncWaiting.Of(x.Res, primary).Get(x.Tree) != 0:
		if primary == x.Host { // an effect, whose advice is to look at the disk
			x.Findings = slices.DeleteFunc(x.Findings, func(f Finding) bool { return f.Is(condDeviceHangs) })
		}
	case unmet && primary == x.Designated():
		condition, link = CondFlushWillWait, schema.SyncMode.Of(x.Res).Path
	default:
		return
	}
	if len(able) >= mode.Members {
		obstacles = append(obstacles, x.slowMembers(able)...)
	}
	needed := fmt.Sprintf("%d other members", mode.Members)
	if mode.Members == 1 {
		needed = "1 other member"
	}
	x.Add(condition, link, append(x.flushAdvice(primary, mode, obstacles), "member", primary, "primary", primary,
		"mode", mode.String(), "needed", needed)...)
}

// flushAdvice returns the cause and the advice as values of a finding. The action brings a member back if one command
// does that without a loss. It waits for a member that is starting or slow. Otherwise it changes the mode.
func (x *finder) flushAdvice(primary string, mode symlinktree.SyncMode, obstacles []obstacle) []string {
	res := x.r.Resource
	causes := lists.Map(obstacles, func(o obstacle) string { return o.text })
	async := failover.AloneCommand(x.Tree, x.Res)
	hint := ". The action lets " + primary + " acknowledge writes alone. To keep the mode, "
	command := async
	at := primary
	repair := slices.IndexFunc(obstacles, func(o obstacle) bool { return o.command != "" })
	switch others := len(x.Members) - 1; {
	case primary != x.Designated() && x.Designated() != "": // it must not confirm writes that the new primary never gets
		hint = ". " + x.Designated() + " is designated instead, so stop the applications on " + primary
		command = x.closeCommand(primary)
		if next := x.Designated(); x.Silent(next) && !x.is(schema.IsPrimary, next) {
			hint += ". Or, if " + next + " stays down, on " + primary + ": marsadm failover " + res + "; " + async
		}
	case x.awaitsLeases(primary):
		hint = ". Watch for all members to be reachable. The new sync mode " + failover.LeaseDelay
		command = "marsadm view --watch " + res
	case others < mode.Members:
		count := "no other member"
		if others > 0 {
			count = fmt.Sprintf("only %d", others)
		}
		causes = slices.Insert(causes, 0, "the resource has "+count)
		hint += "run on another node: marsadm join-resource " + res + " DISK"
	case repair >= 0:
		hint = ". To let " + primary + " acknowledge writes alone instead: " + async
		command = obstacles[repair].command
		at = obstacles[repair].at
	case slices.ContainsFunc(obstacles, func(o obstacle) bool { return o.passes }):
		hint = ". Watch the members catch up, which needs no command. To let " + primary +
			" acknowledge writes alone instead: " + async
		command = "marsadm view --watch " + res
	default:
		hint += "repair " + obstacles[0].member + " as marsadm why " + res + " advises there"
	}
	return []string{"cause", strings.Join(causes, "; "), "hint", hint, "command", command, "at", at}
}

// obstacleOf returns why member m cannot confirm the log of primary; the zero value if no reason is known. A member
// confirms what it has fetched, if its replica is consistent. It need not replay.
func (c *Context) obstacleOf(primary, m string) obstacle {
	res := c.Res
	switch {
	case schema.Key.Of(m).Get(c.Tree).Revoked:
		return obstacle{text: "the key of " + m + " is revoked"}
	case c.Contact(m).Ended:
		return obstacle{text: "marsd on " + m + " is stopped", command: "systemctl start marsd", at: m}
	case c.Silent(m):
		l := c.checkConnection(c.Node, m)
		return obstacle{text: m + " is unreachable", command: l.command, at: l.commandHost, silent: true}
	case Unconfirmed(c.Tree, res, m), OtherDisk(c.Tree, res, m):
		return obstacle{text: "the disk of " + m + " is not a replica"}
	case diverged(c.history(), m, primary):
		return obstacle{text: m + " is in a split brain with " + primary}
	case c.is(schema.IsPrimary, m):
		return obstacle{text: m + " is also primary"}
	case c.BehindHole(m) != "":
		return obstacle{text: "the replica on " + m + " needs a resync"}
	case c.isOff(schema.Attach, m):
		return obstacle{text: "the disk of " + m + " is detached", command: "marsadm up " + res, at: m}
	case c.isOff(schema.Connect, m):
		return obstacle{text: "fetching is paused on " + m, command: "marsadm resume-fetch " + res, at: m}
	case !c.is(schema.IsAttached, m):
		return obstacle{text: "marsd on " + m + " has not opened its disk", passes: AttachError(c.Tree, c.Resource(), m) == ""}
	case c.withoutVolumeDisk(m) != "":
		name := c.withoutVolumeDisk(m)
		return obstacle{text: m + " has no disk for the volume " + name, command: "marsadm add-volume " + res + " " + name + " DISK", at: m}
	case c.SyncRest(m) > 0 && c.isOff(schema.AllowSync, m):
		return obstacle{text: "syncing is paused on " + m, command: "marsadm resume-sync " + res, at: m}
	case Unsynced(c.Tree, c.Resource(), m) != nil:
		return obstacle{text: m + " has not finished syncing"}
	case c.is(schema.HasEmergency, m), schema.SpaceLevel.Of(m).Get(c.Tree) >= fetchStopLevel:
		return obstacle{text: m + " has no space for logs"}
	}
	return obstacle{}
}

// slowMembers returns the members without an obstacle for which a FLUSH waits: those that are known to lack a part of
// the log, or else all of them.
func (x *finder) slowMembers(able []string) (list []obstacle) {
	if behind := slices.DeleteFunc(slices.Clone(able), func(m string) bool { return x.Amounts(m).FetchRest() == 0 }); len(behind) > 0 {
		able = behind
	}
	for _, m := range able {
		list = append(list, obstacle{member: m, text: m + " has not confirmed the log", passes: true})
	}
	return list
}
