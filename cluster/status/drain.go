package status

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/policy"
	"mars/cluster/model/pool"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// drainConditions is the part of Conditions about drained nodes.
var drainConditions table

// The conditions of drainConditions.
var (
	condDrainOverdue = drainConditions.add("drain-overdue", Warning, "",
		"the drained node {member} has been unreachable for {age}",
		"marsd does not replace its copies. Start it, and run marsadm failback {member}. "+
			"If it is lost for good, {hint}",
		"{command}", "{on}")
)

// MayBeOff reports whether a node is drained, so that it is expected to be unreachable.
func (c *Context) MayBeOff(node string) bool {
	return failover.Drained(c.Tree, node) && c.Silence(node) < failover.DrainLimit
}

// archivePause is how long a drain excuses an archive that is not desired.
const archivePause = time.Hour

// ArchiveMayPause reports whether the archive of a drained member may be behind.
func (c *Context) ArchiveMayPause(member string) bool {
	res := policy.Read(c.Tree, c.Resource(), c.Silence)
	if res.Wanted.Has(policy.Archive) && res.Member(member).Archive.Target == res.Wanted.Archive.Target {
		return slices.ContainsFunc(res.Keepers(policy.Archive), func(m policy.Member) bool { return m.HasPointInTime && !c.Silent(m.Host) })
	}
	return c.Silence(member) <= archivePause
}

// findOverdueDrains reports the drained nodes whose excuse has ended.
func findOverdueDrains(x *finder, hosts []string) {
	if x.Host != x.Node || x.Silent(x.Node) {
		return
	}
	for _, node := range hosts {
		if !failover.Drained(x.Tree, node) || x.MayBeOff(node) {
			continue
		}
		hint, command := howToReplace(x, node)
		x.Add(condDrainOverdue, schema.Drained.Of(node).Path, "member", node, "age", wording.RoughSpan(x.Silence(node).Seconds()),
			"hint", hint, "command", command, "on", x.OrderingHost(x.Host, slices.DeleteFunc(slices.Clone(hosts), x.Silent)))
	}
}

// howToReplace returns the next step for a node that is lost.
func howToReplace(x *finder, node string) (hint, command string) {
	anyResource := func(has func(symlinktree.Resource) bool) bool {
		return slices.ContainsFunc(symlinktree.Resources(x.Tree), has)
	}
	removal := "marsadm leave-cluster --host=" + input.ShellWord(node) + " --force"
	switch {
	case anyResource(func(r symlinktree.Resource) bool { return schema.Primary.Of(r).Is(x.Tree, node) }):
		return "the action first fails its resources over", "marsadm failover --from " + input.ShellWord(node)
	case anyResource(func(r symlinktree.Resource) bool { return pool.IsMember(x.Tree, r, node) }):
		return "the action replaces its copies in the pools of other nodes", "marsadm evacuate " + input.ShellWord(node) + " --force"
	case anyResource(func(r symlinktree.Resource) bool { return schema.Disk.Of(r, node).Exists(x.Tree) }):
		return "replace its copies with join-resource on another node; the action then removes it", removal
	}
	return "the action removes it", removal
}
