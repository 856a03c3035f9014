package worker

import (
	"context"
	"fmt"
	"math"
	"time"

	"mars/cluster/daemon/archiver"
	"mars/cluster/daemon/attach"
	"mars/cluster/daemon/autorole"
	"mars/cluster/daemon/checksums"
	"mars/cluster/daemon/clients"
	"mars/cluster/daemon/diskless"
	"mars/cluster/daemon/export"
	"mars/cluster/daemon/fetch"
	"mars/cluster/daemon/logs"
	"mars/cluster/daemon/pitr"
	"mars/cluster/daemon/repair"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/resync"
	"mars/cluster/daemon/scrub"
	"mars/cluster/daemon/services"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/editsign"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// Worker reconciles one resource on this node with the tree, for the duration of one membership. In each round it reads
// links and facts, lets package plan decide, has its parts execute the actions, and publishes the results. Fields
// without another remark, also those of the parts, belong to its run goroutine.
type Worker struct {
	resource
	shared   *Shared
	limits   *limits
	siblings siblings

	done    chan struct{}
	calls   chan func()   // functions of background jobs for the run goroutine
	settled chan struct{} // see noteSettled

	ctx    context.Context // of the run goroutine
	cancel context.CancelFunc

	held        heldMember
	start       startState
	startWait   startWait
	step        step
	schedule    schedule
	designation designation
	rates       rates
	reserve     reserveWatch
	openDisk    *device.Disk // nil: closed
	heard       bool         // all members were heard before this round read its links, so these include theirs
	lostFrom    int64        // the published value of Engine.LostFrom

	// The parts. Each is given parts before it, and single functions of the worker, but never the worker. The exported
	// ones also answer requests of peers and of marsadm, in other goroutines.
	Remote    *diskless.Part
	Devices   *export.DeviceSet
	Snapshots *snapshots.Storage
	PITR      *pitr.Controller
	Archiver  *archiver.Archiver
	Keeper    *snapshots.Keeper // of the snapshots of users
	Jobs      *jobRunner
	Freezer   *pitr.Freezer
	Fetcher   *fetch.Fetcher
	Syncer    *resync.Syncer
	Verifier  *scrub.Verifier
	Replicas  *repair.Replicas

	clients          *clients.Registry
	auto             *autorole.Part
	policyController *archiver.PolicyController
	logs             *logs.Files
	room             *roomPart
	ages             *logAges
	versions         *logs.Versions
	own              *logs.Recovery
	disk             *attach.Checker
	switcher         *logs.Switcher
	preResync        *resync.PreResyncKeeper
	resizer          *attach.Resizer
	editSigns        *editsign.Store
	checksums        *checksums.Part
	syncMode         *syncModePart
	changeTracking   *resync.Tracking
	service          *services.Part
	damagedEnd       *damagedEndPart

	parts []replica.Part // see listParts
}

// resource is what a worker shares with its parts in this package.
type resource struct {
	*replica.Replica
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
	backoff         replica.Backoff // after a failure
}

// retrying reports whether the running step repeats one that has failed.
func (s *step) retrying() bool { return s.name != "" && s.name == s.failed }

// completion is the result of a step; apply runs in the run goroutine.
type completion struct {
	name  string
	err   error
	apply func()
}

// newWorker returns the worker of a resource, which does not run yet. It does not call others, whose lock may be held.
func newWorker(r symlinktree.Resource, cfg *Config, shared *Shared, limits *limits, others siblings) *Worker {
	res := resource{cfg: cfg, Replica: &replica.Replica{
		Node: cfg.Node, Res: r, Root: cfg.Root, Tree: shared.Tree, FS: cfg.FS, Log: cfg.Log.With(logkey.Resource, string(r)),
		DiskGracePeriod: cfg.DiskGracePeriod, DiskDeadline: cfg.DiskDeadline, DiscardZeroes: cfg.DiscardZeroes,
		Confirmed: func(s *symlinktree.Snapshot) bool {
			return shared.Peers.FirstContactDone(symlinktree.Members(s, r)) && !shared.Merger.Unconfirmed(s, r)
		},
	}}
	res.Init()
	w := &Worker{
		resource: res, shared: shared, limits: limits, siblings: others,
		done: make(chan struct{}), calls: make(chan func(), 4), settled: make(chan struct{}),
		step:     step{ready: make(chan completion, 1), backoff: replica.Backoff{Min: cfg.RetryMin, Max: MaxHoldoff}},
		schedule: schedule{progressed: make(chan struct{}, 1)},
		lostFrom: math.MaxInt64,
	}
	if held, ok := schema.Held.Of(r, w.Node).Lookup(w.Tree); ok {
		w.held.HeldMember = held
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.start.ticket.Store(limits.starts.join())
	w.beginStartWait()
	w.buildParts()
	w.parts = w.listParts()
	return w
}

// run decides, acts and publishes in rounds, until the worker is removable, or the resource is detached after close.
func (w *Worker) run() (removable bool) {
	w.awaitTurn()
	defer w.freePlace()
	w.Keeper.Start()
	w.Jobs.Start()
	defer w.closeSnapshots()
	defer w.closeParts()
	defer w.cancel()
	for unchanged := false; ; {
		if w.Devices.Left() {
			w.abandon()
			return false
		}
		if !unchanged {
			w.queueAfterContact()
			w.round()
			w.noteSettled()
		}
		if w.removable() {
			w.logs.CloseChain()
			return true
		}
		closed := w.Closing.Load() && w.step.name == "" && w.Engine() == nil && !w.Devices.Exported()
		if closed && !w.auto.SendsLog() {
			if !w.shared.Leftovers.HandsOver() { // otherwise clients wait for the next marsd, which continues the archive
				w.Archiver.Drain()
			}
			w.clients.LeaveRun()
			w.logs.CloseChain()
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

func (w *Worker) closeParts() {
	for _, p := range w.parts {
		p.Close()
	}
}

// round collects the facts, executes the plan that follows from them, and publishes the results.
func (w *Worker) round() {
	if err := w.logs.OpenChain(); err != nil {
		w.Log.Error("cannot open the logfiles", logkey.Path, w.Dir(), logkey.Err, err)
		w.publishDiskClosed(w.ownLinks()) // a repair begins with marsadm detach
		return
	}
	w.schedule.rounds.Add(1)
	w.schedule.idle.Store(nil)
	before := w.polledInputs() // read first, so that later changes are noticed
	w.followMembership()
	w.reportLostTail()
	if w.step.name == "" {
		w.own.PublishEnds()
	}
	w.heard = w.shared.Peers.FirstContactDone(symlinktree.Members(w.Links(), w.Res))
	w.updateStartWait()
	s := w.ownLinks()
	if w.step.name == "" {
		w.Devices.Update()
	}
	if w.disk.JustDecided(s) {
		w.step.backoff.OK() // the next attach need not wait
	}
	for _, p := range w.parts {
		p.Prepare(s)
	}
	f, planned := w.decide(s)
	w.noteRole(&f)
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
	w.logs.WatchDiscarded(f.Space, msgs)
	w.publish(s, f, msgs)
	for _, p := range w.parts {
		p.Finish(s, &f, msgs)
	}
	w.noteIdle(before, &f, planned.Actions, msgs)
	w.noteUnsteady(s, &f)
	w.noteStart(s, &f)
	w.schedule.lastRound = time.Now()
}

// decide returns the plan of a round, and its facts. It executes the preliminary actions that come before that plan.
func (w *Worker) decide(s *symlinktree.Snapshot) (plan.Facts, plan.Plan) {
	common := w.facts(s)
	for {
		f := common
		for _, p := range w.parts {
			p.Collect(s, &f)
		}
		planned := plan.Decide(s, w.Res, f)
		if !plan.IsPreliminary(planned.Actions) {
			return f, planned
		}
		w.act(s, planned.Actions[0])
	}
}

// limitReplay tells the engine where replay has to stop. That precedes the actions of the plan.
func (w *Worker) limitReplay(p plan.Plan) {
	if eng := w.Engine(); eng != nil {
		eng.SetReplayLimit(p.ReplayLimit)
		w.versions.NoteBranch(p.Left)
	}
}

// callLater runs f in the run goroutine, unless that has ended.
func (w *Worker) callLater(f func()) { w.inRun(context.Background(), f) }

// inRun passes f to the run goroutine. It stops waiting if that ends, or ctx does.
func (w *Worker) inRun(ctx context.Context, f func()) {
	select {
	case w.calls <- f:
	case <-w.ctx.Done():
	case <-ctx.Done():
	}
}

// begin runs a transition in the background; only one at a time.
func (w *Worker) begin(name string, f replica.Transition) {
	w.step.name = name
	w.Log.Info("begin", logkey.Action, name)
	go func() {
		apply, err := f(w.ctx)
		w.step.ready <- completion{name, err, apply}
	}()
}

func (w *Worker) complete(c completion) {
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

// MaxHoldoff is the longest pause after a transition that has failed.
const MaxHoldoff = 30 * time.Second
