package cluster

import (
	"context"
	"fmt"
	"time"

	"mars/cluster/fetch"
	"mars/cluster/fullsync"
	"mars/cluster/internal/daemon/archiver"
	"mars/cluster/internal/daemon/auto/autorole"
	"mars/cluster/internal/daemon/changetracking"
	"mars/cluster/internal/daemon/diskless"
	"mars/cluster/internal/daemon/jobrunner"
	"mars/cluster/internal/daemon/pitr"
	"mars/cluster/internal/daemon/pitr/snapshots"
	"mars/cluster/internal/daemon/policyctl"
	"mars/cluster/internal/daemon/preresync"
	"mars/cluster/internal/daemon/readrepair"
	"mars/cluster/internal/daemon/replica"
	"mars/cluster/internal/daemon/resizer"
	"mars/cluster/internal/daemon/serve/clients"
	"mars/cluster/internal/daemon/serve/devices"
	"mars/cluster/internal/daemon/serve/syncmode"
	"mars/cluster/internal/daemon/services"
	"mars/cluster/internal/daemon/verifier"
	"mars/cluster/internal/model/message"
	"mars/cluster/internal/planning"
	"mars/cluster/local"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/storage/scrubsums"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// worker reconciles one resource on this node with the tree, for the duration of one membership. In each round it reads
// links and facts, lets package plan decide, has its parts execute the actions, and publishes the results. Fields
// without another remark, also those of the parts, belong to its run goroutine.
type worker struct {
	resource
	n       *Node
	done    chan struct{}
	calls   chan func()   // functions of background jobs for the run goroutine
	settled chan struct{} // see noteSettled

	ctx    context.Context // of the run goroutine
	cancel context.CancelFunc

	held        heldMember
	step        step
	schedule    schedule
	designation designation
	rates       rates
	reserve     reserveWatch

	// The parts. Each is given parts before it, and single functions of the worker, but never the worker.
	clients          *clients.Registry
	remote           *diskless.Part
	device           *devices.Set
	auto             *autorole.Part
	snapshots        *snapshots.Storage
	pitr             *pitr.Controller
	archiver         *archiver.Archiver
	policyController *policyctl.Controller
	keeper           *snapshots.Keeper // of the snapshots of users
	jobs             *jobrunner.Runner
	freeze           *pitr.Freezer
	fetch            *fetch.Fetcher
	logs             *logFiles
	room             *roomPart
	ages             *logAges
	versions         *versionLinks
	own              *ownLogs
	disk             *checkedDisk
	switcher         *switcher
	sync             *fullsync.Syncer
	preResync        *preresync.Keeper
	resizer          *resizer.Resizer
	verify           *verifier.Verifier
	scrubSums        *scrubsums.Store
	replicas         *readrepair.Replicas
	syncMode         *syncmode.Part
	changeTracking   *changetracking.Part
	service          *services.Part

	damagedEnd *damagedEndPart

	parts []replica.Part // see listParts
}

// resource is what a worker shares with its parts in this package.
type resource struct {
	*replica.Local
	cfg *Config
}

// step is the transition that runs in the background. Only one at a time uses disk and log.
type step struct {
	name            string // "": none
	failed          string // name of the last step, if it has failed
	err             error  // of that step
	becomingPrimary bool   // it makes this node primary
	bypassing       bool   // it begins emergency mode
	pausing         bool   // replay was switched off, but the disk has not reached a log position in time
	ready           chan completion
	backoff         local.Backoff // after a failure
}

// retrying reports whether the running step repeats one that has failed.
func (s *step) retrying() bool { return s.name != "" && s.name == s.failed }

// completion is the result of a step; apply runs in the run goroutine.
type completion struct {
	name  string
	err   error
	apply func()
}

// newWorker returns the worker of a resource, which does not run yet. The caller holds Node.mu.
func newWorker(n *Node, r symlinktree.Resource) *worker {
	res := resource{cfg: &n.cfg, Local: &replica.Local{
		Replica: (&local.Replica{Node: n.cfg.Node, Res: r, Root: n.cfg.Root, Tree: n.tree, FS: n.cfg.FS,
			Log: n.log.With(logkey.Resource, string(r))}).Init(),
		DiskGracePeriod: n.cfg.DiskPatience, DiskDeadline: n.cfg.DiskDeadline, DiscardZeroes: n.cfg.discardZeroes,
		Confirmed: func(s *symlinktree.Snapshot) bool {
			return n.peers.FirstContactDone(symlinktree.Members(s, r)) && !n.merger.Unconfirmed(s, r)
		},
	}}
	w := &worker{
		resource: res, n: n, done: make(chan struct{}), calls: make(chan func(), 4), settled: make(chan struct{}),
		step:     step{ready: make(chan completion, 1), backoff: local.Backoff{Min: n.cfg.RetryMin, Max: maxHoldoff}},
		schedule: schedule{progressed: make(chan struct{}, 1)},
	}
	if held, ok := schema.Held.Of(r, w.Node).Lookup(n.tree); ok {
		w.held.HeldMember = held
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.buildParts()
	w.parts = w.listParts()
	return w
}

// run decides, acts and publishes in rounds, until the worker is removable, or the resource is detached after close.
func (w *worker) run() (removable bool) {
	w.keeper.Start()
	w.jobs.Start()
	defer w.closeSnapshots()
	defer w.closeParts()
	defer w.cancel()
	for unchanged := false; ; {
		if w.device.Left() {
			w.abandon()
			return false
		}
		if !unchanged {
			w.round()
			w.noteSettled()
		}
		if w.removable() {
			w.logs.closeChain()
			return true
		}
		closed := w.Closing.Load() && w.step.name == "" && w.Engine() == nil && !w.device.Exported()
		if closed && !w.auto.SendsLog() {
			if !w.n.HandsOver() { // otherwise clients wait for the next marsd, which continues the archive
				w.archiver.Drain()
			}
			w.clients.LeaveRun()
			w.logs.closeChain()
			return false
		}
		woken := w.awaitChange()
		if w.ctx.Err() != nil {
			w.abandon()
			return false
		}
		if woken {
			w.schedule.lastWoken = time.Now()
		}
		unchanged = !woken && w.unchanged()
		if !unchanged {
			w.pace()
		}
	}
}

func (w *worker) closeParts() {
	for _, p := range w.parts {
		p.Close()
	}
}

// round collects the facts, executes the plan that follows from them, and publishes the results.
func (w *worker) round() {
	if err := w.logs.openChain(); err != nil {
		w.Log.Error("cannot open the logfiles", logkey.Path, w.Dir(), logkey.Err, err)
		return
	}
	w.schedule.rounds.Add(1)
	w.schedule.idle.Store(nil)
	var before polledInputs
	if w.quiet() {
		before = w.polledInputs() // read first, so that later changes are noticed
	}
	w.followMembership()
	w.reportLostTail()
	if w.step.name == "" {
		w.own.publishEnds()
	}
	s := w.ownLinks()
	if w.step.name == "" {
		w.device.Update()
	}
	if w.disk.justDecided(s) {
		w.step.backoff.OK() // the next attach need not wait
	}
	for _, p := range w.parts {
		p.Prepare(s)
	}
	f, planned := w.decide(s)
	w.ages.noteLogEnd(s, f)
	w.limitReplay(planned)
	msgs := make(message.Set)
	w.Mend(s)
	if m := w.BrokenLinks(); m.Text != "" {
		msgs[msgBroken] = m
	}
	for _, a := range planned.Actions {
		if m, ok := a.(plan.Say); ok {
			msgs[m.Key] = message.Message{Text: m.Text, Reason: m.Reason}
			continue
		}
		w.act(s, a)
	}
	w.logs.watchDiscarded(f.Space, msgs)
	w.publish(s, f, msgs)
	for _, p := range w.parts {
		p.Finish(s, &f, msgs)
	}
	w.noteIdle(before, &f, planned.Actions, msgs)
	w.noteUnsteady(s, &f)
	w.schedule.lastRound = time.Now()
}

// decide returns the plan of a round, and its facts. It executes the preliminary actions that come before that plan.
func (w *worker) decide(s *symlinktree.Snapshot) (plan.Facts, plan.Plan) {
	common := w.facts(s)
	for {
		f := common
		for _, p := range w.parts {
			p.Collect(s, &f)
		}
		planned := plan.Decide(s, w.Res, f)
		if !planning.IsPreliminary(planned.Actions) {
			return f, planned
		}
		w.act(s, planned.Actions[0])
	}
}

// limitReplay tells the engine where replay has to stop. That precedes the actions of the plan.
func (w *worker) limitReplay(p plan.Plan) {
	if eng := w.Engine(); eng != nil {
		eng.SetReplayLimit(p.ReplayLimit)
		w.versions.branchedAt.Store(&p.Left)
	}
}

// callLater runs f in the run goroutine, unless that has ended.
func (w *worker) callLater(f func()) { w.inRun(context.Background(), f) }

// inRun passes f to the run goroutine. It stops waiting if that ends, or ctx does.
func (w *worker) inRun(ctx context.Context, f func()) {
	select {
	case w.calls <- f:
	case <-w.ctx.Done():
	case <-ctx.Done():
	}
}

// begin runs a transition in the background; only one at a time.
func (w *worker) begin(name string, f replica.Transition) {
	w.step.name = name
	w.Log.Info("begin", logkey.Action, name)
	go func() {
		apply, err := f(w.ctx)
		w.step.ready <- completion{name, err, apply}
	}()
}

func (w *worker) complete(c completion) {
	w.step.name = ""
	w.step.failed = ""
	w.step.err = c.err
	w.step.becomingPrimary = false
	w.step.bypassing = false
	if c.apply != nil {
		c.apply() // also after an error
	}
	if c.err != nil {
		w.step.failed = c.name
		w.step.backoff.Fail(fmt.Sprintf("%s of %s: %v", c.name, w.Res, c.err), w.Wake)
		w.Log.Error("failed", logkey.Action, c.name, logkey.Err, c.err)
		return
	}
	w.step.backoff.OK()
	w.Log.Info("done", logkey.Action, c.name)
	w.Wake()
}

// maxHoldoff is the longest pause after a transition that has failed.
const maxHoldoff = 30 * time.Second
