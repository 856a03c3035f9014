package rules

import (
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// off reports whether a node is off, or may be switched off at any time.
func (in NodeInput) off(t symlinktree.Reader, node string) bool {
	return in.names(node) || in.silent(node) || failover.Drained(t, node)
}

// CheckDrainQuorum refuses to stop voters without which the others have no majority.
func CheckDrainQuorum(t symlinktree.Reader, in NodeInput) error {
	q := failover.QuorumOf(t, func(node string) bool { return in.off(t, node) })
	left := lists.Filter(q.Voters, func(node string) bool { return !slices.Contains(q.Missing, node) })
	if 2*len(left) > len(q.Voters) || !slices.ContainsFunc(q.Voters, in.names) {
		return nil
	}
	return refusal.New("bring the other voters back, and end their drain with marsadm failback; or choose others with marsadm set-voters",
		"the voters have no quorum without %s", Words(q.Missing))
}

// CheckHeard refuses unreachable nodes that may still run: their links can be outdated.
func CheckHeard(c *status.Context, in NodeInput) error {
	unknown := lists.Filter(in.Nodes, func(node string) bool { return in.silent(node) && !c.Contact(node).Ended })
	if len(unknown) == 0 || in.Force {
		return nil
	}
	return refusal.New("restore the connection; or add --force for a node that is off already",
		"no answer from %s, so the roles and users there are unknown", Words(unknown))
}

// checkArrival refuses a member to which another drain or a failback may be moving the primary role.
func checkArrival(c *status.Context, in NodeInput, node string) error {
	t, r := c.Tree, c.Resource()
	p, live := schema.Primary.Of(r).Read(t), schema.LiveOrder.Of(r).Read(t)
	switch {
	case !schema.Disk.Of(r, node).Exists(t):
	case failover.Drained(t, p.V) && !in.names(p.V):
		return refusal.New(fmt.Sprintf("complete marsadm drain %s, or cancel it with marsadm failback %[1]s", p.V),
			"its primary %s is drained, too", p.V)
	case p.V == symlinktree.NoHost && slices.Contains(schema.Home.Of(r).Get(t).Holders, node),
		live.V.To == node && live.Stamp > p.Stamp && c.Age(live.Stamp) < live.V.Patience:
		return refusal.New("repeat the command when the handover has ended: marsadm why "+c.Res, "the primary role may be moving to %s", node)
	}
	return nil
}

// CheckStop returns why the resource of c needs one of the nodes.
func CheckStop(c *status.Context, in NodeInput) error {
	t, r := c.Tree, c.Resource()
	for _, node := range in.Nodes {
		if schema.Primary.Of(r).Is(t, node) {
			return refusal.New("repeat the command", "%s is still primary", node)
		}
		if in.silent(node) {
			continue
		}
		if err := checkArrival(c, in, node); err != nil {
			return err
		}
		if schema.OpenCount.Of(r, node).Get(t)+schema.Opened.Of(r, node).Get(t).OpenCount > 0 {
			return refusal.InUse.New("stop its users there, or migrate them; then repeat the command", "the device is still in use on %s", node)
		}
		if _, users := LiveSnapshots(t, r, node); users != "" {
			return refusal.InUse.New("stop its users; then repeat the command", "a snapshot is in use on %s: %s", node, users)
		}
		if schema.Disk.Of(r, node).Exists(t) && member.Read(t, r, node).HasContent() && !hasOtherCopy(c, in, node) {
			return refusal.New("marsadm why "+c.Res, "no remaining node has a healthy copy with all writes of %s", node)
		}
	}
	return checkFlush(c, in)
}

func hasOtherCopy(c *status.Context, in NodeInput, node string) bool {
	t, r := c.Tree, c.Resource()
	return slices.ContainsFunc(pool.Hosts(CensusOf(c).In(pool.Sound)), func(m string) bool {
		return !in.off(t, m) && (Serves(t, r, m) ||
			slices.Contains([]history.Kind{history.Equal, history.Ahead, history.AfterGap}, history.Read(t, r).Relate(m, node).Kind))
	})
}

// CheckServiceRunsElsewhere refuses while a resource has moved away from one of the nodes, but its service does not run
// on the new primary.
func CheckServiceRunsElsewhere(c *status.Context, in NodeInput) error {
	t, r := c.Tree, c.Resource()
	cameFromNodes := slices.ContainsFunc(schema.Home.Of(r).Get(t).Holders, in.names)
	if !cameFromNodes || c.Designated() == "" || !service.Follows(t, r) {
		return nil
	}
	return CheckServiceRuns(t, r)
}

// checkFlush refuses to stop members that the sync mode needs.
func checkFlush(c *status.Context, in NodeInput) error {
	t, r := c.Tree, c.Resource()
	off := lists.Filter(symlinktree.Members(t, r), func(m string) bool { return in.off(t, m) })
	paused := lists.Map(off, func(m string) change.Op { return change.Set(schema.Connect.Of(r, m).To(false)) })
	if !slices.ContainsFunc(off, in.names) || WhyFlushWaits(*c, c.Designated(), paused) == "" {
		return nil
	}
	return refusal.New(fmt.Sprintf("add a copy; or, until the failback: %s", failover.AloneCommand(t, r)),
		"in its sync mode no FLUSH is answered without %s", Words(off))
}

// AfterHandover returns the tree as it will be after a step of a drain.
func AfterHandover(t symlinktree.Reader, s NodeStep) symlinktree.Reader {
	batch := AsPrimary(t, s.Res, s.Target)
	if HasApplication(t, s.Res) {
		batch = append(batch, change.Set(schema.OpenCount.Of(s.Res, s.Old).To(0)))
	}
	return change.After(t, batch...)
}
