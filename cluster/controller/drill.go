package controller

import (
	"context"
	"errors"
	"time"

	"mars/cluster/model/drill"
	"mars/cluster/model/space"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// The code in drill*.go is the controller that runs the scheduled drills of its node. Package drill tells when one is
// due, and ops.FailoverTest runs it, as for marsadm rehearse.
//
// # Guarantees
//
//   - A node runs one drill at a time, because the controller has a single key.
//   - A drill ends within a second after a failover, a drain or a resync needs its node, or space runs short. It has no
//     result then.
//   - Each drill that has begun gets one event, after a kill from the next marsd.
//   - The snapshot is temporary, so it ends with marsd.

const (
	name = "drills" // of the controller, and of its only key

	blockedPause = 2 * time.Second  // between two looks at a drill that is due, and cannot begin
	longestPause = 30 * time.Second // between two looks at the schedules, because the choice of the member can change
)

// DrillHost has the parts of marsd that the controller uses beside the tree.
type DrillHost struct {
	// Try tests a snapshot, and returns nil if it passes. The text of an error has no output of a program. It returns
	// soon after ctx ends.
	Try func(ctx context.Context, r symlinktree.Resource, t drill.Trial) error
	// Room returns the space that the budget of the node has left.
	Room func() space.ResyncRoom
}

type controller struct {
	Node
	node string
	host DrillHost
}

// newDrills returns the controller.
func newDrills(node Node, host DrillHost) *Controller {
	node.Env.Poll = awaitInterval
	n := &controller{Node: node, node: node.Tree.Node(), host: host}
	return &Controller{
		Name:      name,
		Keys:      func() []string { return []string{name} },
		Concerns:  n.concerns,
		Reconcile: n.reconcile,
		Backoff:   wait.Backoff{Min: longestPause, Max: longestPause},
	}
}

func (n *controller) concerns(at schema.Place) []string {
	if at.Row == schema.Drills.Row || (at.Row == schema.DrillRequest.Row && at.Host == n.node) {
		return []string{name}
	}
	return nil
}

// reconcile runs the most urgent drill. A node without schedules needs no further pass.
func (n *controller) reconcile(ctx context.Context, _ string) (again time.Duration, err error) {
	if err := n.closeAbandoned(); err != nil {
		n.Log.Warn("cannot record an interrupted drill", logkey.Err, err)
		return 0, err
	}
	next, found := mostUrgent(n.status(""))
	if !found || next.dueIn > 0 {
		return min(next.dueIn, longestPause), nil
	}
	if err := n.newRun(next.res, next.plan).carryOut(ctx); err != nil {
		n.Log.Warn("cannot record a drill", logkey.Resource, string(next.res), logkey.Err, err)
		return 0, err
	}
	return time.Millisecond, nil
}

func (n *controller) status(r symlinktree.Resource) *status.Context {
	return n.Session("rehearse", r).Status()
}

// closeAbandoned records the drills that a killed marsd has begun, or whose result could not be written. The wait that
// follows an interruption also keeps a drill that crashes its node from doing so at each boot.
func (n *controller) closeAbandoned() error {
	var errs []error
	for _, r := range symlinktree.Resources(n.Tree) {
		if schema.Drilled.Of(r, n.node).Get(n.Tree).Began != 0 && n.isMember(r) {
			errs = append(errs, n.recordInterruption(r, errStopped, 0))
		}
	}
	return errors.Join(errs...)
}

// drillTurn is the next drill of a resource on this node.
type drillTurn struct {
	res   symlinktree.Resource
	plan  drill.Plan
	dueIn time.Duration
}

// requestedDueIn puts a drill that somebody waits for before all others.
const requestedDueIn = time.Duration(-1 << 63)

// mostUrgent returns the drill of this node that is due first. found is false if no resource of it has a schedule.
func mostUrgent(all *status.Context) (first drillTurn, found bool) {
	for _, r := range symlinktree.Resources(all.Tree) {
		plan, scheduled := drill.Read(all.Tree, r, all)
		if !scheduled {
			continue
		}
		c := *all
		c.Res = string(r)
		next := drillTurn{res: r, plan: plan, dueIn: dueIn(&c, plan)}
		if !found || next.dueIn < first.dueIn {
			first, found = next, true
		}
	}
	return first, found
}

// dueIn returns the time until this node has to look at a resource again. If that is not positive, it runs the drill.
func dueIn(c *status.Context, plan drill.Plan) time.Duration {
	r := c.Resource()
	if !status.IsMember(c.Tree, c.Res, c.Node) {
		return longestPause
	}
	if drill.OpenRequest(c.Tree, r, c.Node) != 0 {
		return requestedDueIn // an obstacle is its answer
	}
	if earliest, _ := plan.OwnDueIn(c.Node, true); earliest > 0 {
		return earliest
	}
	members := drill.SeenBy(c.Tree, r, c)
	due, hasTurn := plan.OwnDueIn(c.Node, plan.Choose(members) == c.Node)
	if !hasTurn || due > 0 || drill.IsServiceStarting(c.Tree, r) || drill.Obstacle(c.Tree, r, members, c.Node) != "" {
		return blockedPause
	}
	return due
}
