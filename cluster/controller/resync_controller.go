package controller

import (
	"context"
	"maps"
	"sync"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/loss"
	"mars/cluster/model/space"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in resync*.go is the controller that resyncs replicas of its node without a command: an outdated copy, and a
// replica that an automatic failover has left on another branch. It also carries out the rejoins of a failback.
//
// A pass collects the facts of one resource (observe.go), chooses a step (decide.go), and executes it (resync.go,
// rejoin.go, invalidation.go). The resyncs of a node take turns (queue.go).
//
// # Guarantees
//
//   - It undoes an invalidation that would lose data. The writes that a failover has lost are saved first.
//   - The next marsd completes what a killed one has begun, or undoes it.
//   - The switches belong to the administrator: it closes the disk by a link of its own.
//   - Resyncs that may not fit into the budget together wait, and stay consistent meanwhile.
//   - The resync of an outdated copy pauses before it would lose its pre-resync snapshot.

const (
	pollInterval        = 3 * time.Second        // between two searches for work that no link announces
	wakeDelay           = 500 * time.Millisecond // from a change of links to the pass
	resyncAwaitInterval = 100 * time.Millisecond // between two reads of the tree by an invalidation that waits
	warnInterval        = 30 * time.Minute       // between two equal warnings
	maxSteps            = 32                     // at the same time
)

// ResyncHost has the parts of marsd that the controller uses beside the tree.
type ResyncHost struct {
	// SaveLog copies a log durably from an offset on, and returns the name of the copy. It is idempotent.
	SaveLog func(ctx context.Context, r symlinktree.Resource, log logfile.Info, from int64) (file string, err error)
	// Room returns the space for a further pre-resync snapshot.
	Room func() space.ResyncRoom
	// Wake makes the worker of a resource read its links. A local link does not do that by itself.
	Wake func(symlinktree.Resource)
}

// resyncController has what the resources of a node share.
type resyncController struct {
	Node
	node  string
	host  ResyncHost
	steps chan struct{} // has a value for each step that runs

	mu        sync.Mutex
	resyncers map[symlinktree.Resource]*resyncer
	queue     *queue
}

// resyncer is what the passes of one resource remember. Only they use it.
type resyncer struct {
	*resyncController
	res symlinktree.Resource

	refused    string // the rules.ResyncBasis of an attempt that would have lost data
	refusedAt  time.Time
	attempted  time.Time // when complete has last ended
	standstill standstill
	forked     time.Time // since when a rejoin is due; zero: it is not
	retry      retry
	warning    string // the last one
	warned     time.Time
}

// newAutoResync returns the controller. Its keys are the names of resources.
func newAutoResync(node Node, host ResyncHost) *Controller {
	node.Env.Poll = resyncAwaitInterval
	node.Env.DiskPresent = func(string) bool { return true } // rules.CheckUnattended demands an open disk
	node.Env.FS = node.Env.WithDefaults().FS
	n := &resyncController{
		Node:      node,
		node:      node.Tree.Node(),
		host:      host,
		steps:     make(chan struct{}, maxSteps),
		resyncers: make(map[symlinktree.Resource]*resyncer),
		queue:     newQueue(),
	}
	return &Controller{
		Name:            "auto-resync",
		Keys:            node.Resources,
		Concerns:        n.concerns,
		Poll:            n.poll,
		PollInterval:    pollInterval,
		Delay:           wakeDelay,
		Reconcile:       n.reconcile,
		Backoff:         wait.Backoff{Min: pollInterval, Max: pollInterval},
		WakeEndsBackoff: true, // decide has the pauses of the single steps
	}
}

// concerns returns the resource of a link that can make a step due.
func (n *resyncController) concerns(at schema.Place) []string {
	if at.Res == "" {
		return nil
	}
	switch at.Row {
	case schema.Primary.Row, schema.KeptStateOrder.Row:
		if schema.Resyncing.Of(at.Res, n.node).Exists(n.Tree) {
			return []string{string(at.Res)}
		}
	case schema.Overdue.Row, schema.AutoResync.Row, schema.WantedCopies.Row, schema.HasEmergency.Row,
		schema.IsAttached.Row, schema.RejoinOrder.Row:
		return []string{string(at.Res)}
	}
	// Any position can reveal a fork. Positions change all the time, so they count only where a rejoin is possible.
	if schema.Voters.Exists(n.Tree) || schema.RejoinOrder.Of(at.Res, n.node).Exists(n.Tree) {
		return []string{string(at.Res)}
	}
	return nil
}

// poll returns the resources that may have work.
func (n *resyncController) poll() (due []string) {
	c := n.session("").Status()
	active := make(map[symlinktree.Resource]activity)
	for _, r := range symlinktree.Resources(c.Tree) {
		one := *c
		one.Res = string(r)
		active[r] = activityOf(&one)
		if mayHaveWork(&one) {
			due = append(due, string(r))
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.queue.refresh(active)
	maps.DeleteFunc(n.resyncers, func(r symlinktree.Resource, _ *resyncer) bool {
		_, exists := active[r]
		return !exists
	})
	return due
}

// mayHaveWork is a cheap test that spares healthy resources a pass.
func mayHaveWork(c *status.Context) bool {
	r := c.Resource()
	hasOwnLinks := schema.Resyncing.Of(r, c.Node).Exists(c.Tree) ||
		schema.ResyncQueued.Of(r, c.Node).Exists(c.Tree) ||
		schema.Rejoin.Of(r, c.Node).Exists(c.Tree) ||
		schema.RejoinRefused.Of(r, c.Node).Exists(c.Tree)
	return hasOwnLinks || rules.NeedsResync(c)
}

// reconcile is one pass for a resource.
func (n *resyncController) reconcile(ctx context.Context, res string) (again time.Duration, err error) {
	x := n.resyncerOf(symlinktree.Resource(res))
	x.expireRejoin()
	c := n.session(x.res).Status()
	f, fork := x.observe(c)
	if f.last != interrupted && !f.forked {
		x.clearProblem()
	}

	next, again := n.beginStep(x.res, &f)
	x.publishTurn(f.queues() && next == doNothing, f.turn)
	if next == doNothing {
		return again, nil
	}
	err = x.execute(ctx, next, c, fork, f)
	invalidated := err == nil && (next == doResync || next == doRejoin)
	n.endStep(x.res, invalidated)
	if err != nil && ctx.Err() == nil {
		x.warn(err)
	}
	if next == doRestoreSwitches {
		return wakeDelay, err
	}
	return pollInterval, err
}

func (n *resyncController) resyncerOf(r symlinktree.Resource) *resyncer {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.resyncers[r] == nil {
		n.resyncers[r] = &resyncer{resyncController: n, res: r}
		n.resyncers[r].retry.backoff = wait.Backoff{Min: minRetryPause, Max: maxRetryPause}
	}
	return n.resyncers[r]
}

// beginStep adds the turn to the facts. It decides under the lock, so that two resources cannot both take the last one.
func (n *resyncController) beginStep(r symlinktree.Resource, f *facts) (next step, again time.Duration) {
	var room space.ResyncRoom
	if f.queues() {
		room = n.host.Room()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if f.queues() {
		f.turn = n.queue.wait(r, f.needs, room)
	} else {
		n.queue.leave(r)
	}
	next, again = decide(*f)
	if next != doNothing && next != doReportHindrance {
		n.queue.beginStep(r)
	}
	return next, again
}

func (n *resyncController) endStep(r symlinktree.Resource, invalidated bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.queue.endStep(r, invalidated)
}

// execute carries out a step, which can take minutes. c, fork and f are what the decision was based on.
func (x *resyncer) execute(ctx context.Context, next step, c *status.Context, fork loss.Fork, f facts) error {
	switch next {
	case doPublishObstacle:
		x.publishProblem(fork, f.obstacle)
		return nil
	case doReportHindrance:
		return f.hindrance
	case doRestoreSwitches:
		return x.apply(x.oldSwitches())
	case doOpen:
		x.refused = ""
		return x.open()
	}
	select {
	case x.steps <- struct{}{}:
		defer func() { <-x.steps }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	switch next {
	case doComplete:
		return x.complete(ctx)
	case doResync:
		x.standstill = standstill{}
		return x.resync(ctx)
	}
	return x.tryRejoin(ctx, c, fork)
}

// warn logs why a step has failed. An obstacle that lasts is repeated only after warnInterval.
func (x *resyncer) warn(err error) {
	if err.Error() == x.warning && time.Since(x.warned) < warnInterval {
		return
	}
	x.warning = err.Error()
	x.warned = time.Now()
	x.Log.Warn("not resyncing an outdated copy; see marsadm why", logkey.Resource, string(x.res), logkey.Err, err)
}

func (n *resyncController) session(r symlinktree.Resource) *control.Session {
	return n.Session("invalidate", r)
}
