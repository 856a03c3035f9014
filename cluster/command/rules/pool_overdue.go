package rules

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// This file has the rules by which the primary declares a copy overdue, and stops keeping logs for it. They remove no
// member and no disk.

const (
	// minStandstill is the least time without progress that counts: links and retries take some seconds.
	minStandstill = 15 * time.Second
	// slowZeroing is the rate, in bytes per second, that a pool gets for making a disk. It publishes no progress of that.
	slowZeroing = 10 << 20
	// shortSpace is the percentage of the space for logs, above the emergency limits, that no overdue copy may take.
	shortSpace = 20
)

// UnchangedRequest returns for how long the copy of a host has had this progress.
type UnchangedRequest func(host, progress string) time.Duration

// PlanOverdue returns the changes of the verdicts on the copies of a resource of which this node is the primary.
func PlanOverdue(c *status.Context, heardHalfFor time.Duration, unchanged UnchangedRequest) (batch []change.Op) {
	t := c.Tree
	r := c.Resource()
	census := CensusOf(c)
	timeout := pool.GracePeriod(t, r)
	decides := mayReplace(c, heardHalfFor)
	supplies := slices.Contains(pool.Hosts(census.In(pool.Sound)), c.Node) && !schema.HasEmergency.Of(r, c.Node).Get(t)
	span := cmp.Or(timeout, minStandstill)
	givesUp := mayJudge(c, heardHalfFor, span)
	remains := len(intactHosts(c, census)) > 0
	var overdue []string
	for _, x := range census.List {
		if x.Host == c.Node || x.State == pool.Left {
			continue
		}
		link := schema.Overdue.Of(r, x.Host)
		old := link.Get(t)
		next := schema.OverdueCopy{}
		replica, _ := schema.Placed.Of(r).Get(t).On(x.Host)
		wasStalled := timeout > 0 && pool.Stalled(t, r, replica)
		shouldAdvance := decides && supplies && x.State == pool.Arriving
		if wasStalled || (shouldAdvance && standsStill(c, replica, unchanged)) {
			next.Stalled = pool.Progress(t, r, replica)
		}
		dispensable := remains && x.Away() && pool.MayGiveUp(t, r, x.Host)
		awayTooLong := givesUp && x.For >= span
		due := dispensable && awayTooLong && (census.Spare(x.Host) || spaceIsShort(c))
		stays := dispensable && schema.GivenUp(t, r, x.Host)
		next.Outdated = lacksLog(c, x.Host, old.GivenUp)
		if due || stays || next.Outdated {
			next.GivenUp = true
			at := schema.Replay.Of(r, x.Host).Get(t)
			next.Log = at.Seq
			next.Writer = at.Origin
		}
		if old.ForSpace && !due { // the worker of the resource follows that verdict
			stalled := next.Stalled
			next = old
			next.Stalled = stalled
		}
		if next == (schema.OverdueCopy{}) {
			continue
		}
		overdue = append(overdue, x.Host)
		if next != old {
			batch = append(batch, change.Set(link.To(next)))
		}
	}
	return append(batch, planAcquittals(t, r, overdue)...)
}

// planAcquittals deletes the verdicts on hosts that are not overdue. It keeps those that a primary wrote for lack of space.
func planAcquittals(t symlinktree.Reader, r symlinktree.Resource, overdue []string) (batch []change.Op) {
	for _, host := range OverdueHosts(t, r) {
		forSpace := schema.Overdue.Of(r, host).Get(t).ForSpace && schema.Disk.Of(r, host).Exists(t)
		if !slices.Contains(overdue, host) && !forSpace {
			batch = append(batch, change.Delete(schema.Overdue.Of(r, host).Path))
		}
	}
	return batch
}

// intactHosts returns the hosts of the healthy copies that have not even a minor defect.
func intactHosts(c *status.Context, census pool.Census) []string {
	members := member.In(c.Tree, c.Resource())
	return lists.Filter(pool.Hosts(census.In(pool.Sound)), func(m string) bool { return members.State(m).Flawless(member.Copy) })
}

// OverdueHosts returns the hosts with a verdict, also if it does not count any more.
func OverdueHosts(t symlinktree.Reader, r symlinktree.Resource) (hosts []string) {
	for at := range schema.Overdue.Row.In(t.List(schema.ResourceDefaultsDir.Of(r).Path)) {
		hosts = append(hosts, at.Key)
	}
	return hosts
}

// standsStill reports whether a replacement has made no progress for the time of replace-after, although nothing blocks
// it.
func standsStill(c *status.Context, replica schema.PlacedReplica, unchanged UnchangedRequest) bool {
	t := c.Tree
	r := c.Resource()
	host := replica.Host
	if !replica.Queued {
		return false
	}
	heldBack := pool.WasUsed(t, r, replica) && HeldBack(t, r, host)
	if heldBack || c.Rate(host, "sync") > 0 {
		return false
	}
	limit := max(pool.GracePeriod(t, r), minStandstill)
	progress := pool.Progress(t, r, replica)
	report, hasDisks := pool.Report(t, r, replica)
	if !hasDisks {
		limit += time.Duration(DataSize(t, r)/slowZeroing) * time.Second
	}
	if !report.Used {
		limit += c.Window / 2 // a join waits that long for a member that has just failed
	}
	return unchanged(host, fmt.Sprint(progress, hasDisks, report.Used, syncedElsewhere(t, r, host))) >= limit
}

// syncedElsewhere returns the progress of the resyncs on host behind which that of r can wait for its turn.
func syncedElsewhere(t symlinktree.Reader, r symlinktree.Resource, host string) (bytes int64) {
	if schema.Disk.Of(r, host).Exists(t) && schema.SyncLimit.Of(host).Get(t) <= 0 {
		return 0
	}
	for _, other := range symlinktree.Resources(t) {
		bytes += member.Read(t, other, host).Copied()
	}
	return bytes
}

// lacksLog reports whether the primary does not have the log any more in which the replay of host stands.
func lacksLog(c *status.Context, host string, wasGivenUp bool) bool {
	at, known := schema.Replay.Of(c.Resource(), host).Lookup(c.Tree)
	if !known {
		return false
	}
	if !wasGivenUp { // a node may have deleted the log just when the copy came back
		return schema.Log.Of(c.Resource(), at.Seq, at.Origin).Read(c.Tree).Deleted && c.BehindHole(host) == ""
	}
	logs := c.Logs(c.Res)
	return len(logs) > 0 && !slices.ContainsFunc(logs, func(l logfile.Info) bool { return l.Name.Seq <= at.Seq })
}

// spaceIsShort reports whether the space for logs runs out on a running member.
func spaceIsShort(c *status.Context) bool {
	t := c.Tree
	return slices.ContainsFunc(symlinktree.Members(t, c.Resource()), func(m string) bool {
		if c.Silent(m) {
			return false
		}
		rest, all := schema.RestSpace.Of(m).Get(t)+1, schema.TotalSpace.Of(m).Get(t) // the links are rounded down
		if m == c.Node {
			if free, total, err := c.FreeSpace(); err == nil {
				rest, all = free, total
			}
		}
		var limit int64
		for _, r := range symlinktree.Resources(t) {
			limit = max(limit, schema.EmergencyLimit.Of(r, m).Get(t))
		}
		return schema.SpaceLevel.Of(m).Get(t) > 0 || rest*100 < (limit+shortSpace)*all
	})
}
