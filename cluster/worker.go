package cluster

import (
	"context"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"time"

	"mars/cluster/fetch"
	"mars/cluster/fullsync"
	"mars/cluster/internal/daemon/archiver"
	"mars/cluster/internal/daemon/auto/autorole"
	"mars/cluster/internal/daemon/jobrunner"
	"mars/cluster/internal/daemon/keptstate"
	"mars/cluster/internal/daemon/opener"
	"mars/cluster/internal/daemon/past"
	"mars/cluster/internal/daemon/past/snapshots"
	"mars/cluster/internal/daemon/replica"
	"mars/cluster/internal/daemon/rescue"
	"mars/cluster/internal/daemon/resizer"
	"mars/cluster/internal/daemon/serve/clients"
	"mars/cluster/internal/daemon/serve/devices"
	"mars/cluster/internal/daemon/verifier"
	"mars/cluster/internal/daemon/wisher"
	"mars/cluster/internal/model/message"
	"mars/cluster/local"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// worker drives one membership of this node: it reads links and facts, lets package plan decide, has its parts execute the
// actions, and publishes the results. Fields without another remark, also those of the parts, belong to its run
// goroutine.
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
	promise     promise
	rates       rates
	reserve     reserveWatch

	// The parts. Each is given parts before it, and single functions of the worker, but never the worker.
	clients   *clients.Registry
	remote    *opener.Part
	device    *devices.Set
	auto      *autorole.Part
	snapshots *snapshots.Storage
	past      *past.Past
	archiver  *archiver.Archiver
	wisher    *wisher.Wisher
	keeper    *snapshots.Keeper // of the snapshots of users
	jobs      *jobrunner.Runner
	hold      *past.Holder
	fetch     *fetch.Fetcher
	logs      *logFiles
	room      *roomPart
	ages      *logAges
	versions  *versionLinks
	own       *ownLogs
	disk      *checkedDisk
	switcher  *switcher
	sync      *fullsync.Syncer
	kept      *keptstate.Keeper
	resizer   *resizer.Resizer
	verify    *verifier.Verifier
	replicas  *rescue.Replicas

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

// newWorker connects the parts of a resource. The caller holds Node.mu.
func newWorker(n *Node, r symlinktree.Resource) *worker {
	retry := local.Backoff{Min: n.cfg.RetryMin, Max: n.cfg.RetryMax}
	res := resource{cfg: &n.cfg, Local: &replica.Local{
		Replica: (&local.Replica{Node: n.cfg.Node, Res: r, Root: n.cfg.Root, Tree: n.tree, FS: n.cfg.FS,
			Log: n.log.With(logkey.Resource, string(r))}).Init(),
		DiskPatience: n.cfg.DiskPatience, DiskDeadline: n.cfg.DiskDeadline, DiscardZeroes: n.cfg.discardZeroes,
		Confirmed: func(s *symlinktree.Snapshot) bool {
			return n.peers.FirstContactDone(symlinktree.Members(s, r)) && !n.merger.Unconfirmed(s, r)
		},
	}}
	w := &worker{
		resource: res, n: n, done: make(chan struct{}), calls: make(chan func(), 4), settled: make(chan struct{}),
		step: step{ready: make(chan completion, 1), backoff: local.Backoff{Min: n.cfg.RetryMin, Max: maxHoldoff}},
	}
	if held, ok := schema.Held.Of(r, w.Node).Lookup(n.tree); ok {
		w.held.HeldMember = held
	}
	w.promise.Promise = schema.SyncPromise.Of(r, w.Node).Get(n.tree)
	w.ctx, w.cancel = context.WithCancel(context.Background())
	if n.cfg.OpenExport == nil { // else there is no directory of sockets
		w.Guard.Fence.KeepIn(filepath.Join(n.cfg.NBDDir, "."+string(r)+".fenced"))
	}
	w.clients = n.exports.newRegistry(w.Replica)
	leftVolumes, leftSnapshots := n.leftDevices(r)
	maps.DeleteFunc(n.leftover, func(dev symlinktree.Resource, _ int) bool {
		of, _ := snapshots.PartOf(string(dev))
		return of == r // a later worker must not get the index, which another device can have by then
	})
	w.remote = w.newRemote(retry)
	w.device = n.newDevices(w, leftVolumes)
	w.remote.Devices = w.device
	w.auto = w.newAutoPart()
	w.openSnapshots(leftSnapshots)
	w.hold = &past.Holder{Replica: w.Replica}
	w.fetch = fetch.New(w.ctx, w.Replica, fetch.Config{
		RetryMin: n.cfg.RetryMin, RetryMax: n.cfg.RetryMax, Scan: n.cfg.Scan,
		Peer: n.peers.Client, Alive: n.peers.Alive, Back: n.peers.ReconnectedSince, Room: n.mayFetch, Later: w.callLater, Cut: w.cutCopy,
		Watcher: w.auto,
	})
	w.logs = &logFiles{resource: res, fetch: w.fetch, pageCache: n.pageCache, rewriteRetry: retry}
	w.room = &roomPart{local: w.Local, measure: n.measureSpaceSoon}
	w.ages = &logAges{resource: res, peers: n.peers}
	w.versions = &versionLinks{resource: res, fetch: w.fetch}
	w.own = &ownLogs{resource: res, versions: w.versions}
	fault := w.messages().Current(msgDisk) // published before marsd was restarted
	w.disk = &checkedDisk{resource: res, lostFrom: math.MaxInt64, fault: diskFault{msg: fault.Message, at: fault.Lamport}}
	w.switcher = &switcher{resource: res, versions: w.versions, own: w.own, disk: w.disk, fetch: w.fetch, clients: w.clients, space: n.space}
	w.sync = fullsync.New(w.ctx, w.Replica, &n.slots, fullsync.Config{
		RetryMin: n.cfg.RetryMin, RetryMax: n.cfg.RetryMax, Publish: n.cfg.Publish, Sizes: n.cfg.SyncSizes,
		Peer: n.peers.Client, Alive: n.peers.Alive, Later: w.callLater, Run: w.inRun, Idle: func() bool {
			return w.step.name == ""
		}, Next: n.wakeQueuedSyncs,
		CheckDisk: w.disk.checkClosed, GivenUp: func() bool { return w.own.lastDiscarded() > 0 }, ForgetDoubts: w.forgetOldContent,
	})
	w.kept = keptstate.New(w.Local, keptstate.Config{
		Storage: w.snapshots, Open: w.disk.openWithoutEngine, ErrOtherDisk: errOtherDisk,
		Tainted: w.own.hasDiscardedTail, ForgetMap: w.sync.ForgetMap,
	})
	w.resizer = &resizer.Resizer{Local: w.Local, Devices: w.device, Syncer: w.sync, Snapshots: w.snapshots.Store, Keeper: w.keeper,
		Scan: n.cfg.Scan, Retry: retry, DiskRetry: retry}
	w.verify = w.newVerifier()
	w.replicas = w.newReplicas()
	w.jobs = w.newJobRunner()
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
	look := time.NewTimer(w.cfg.Scan)
	defer look.Stop()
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
		if w.Closing.Load() && w.step.name == "" && w.Engine() == nil && !w.device.Exported() {
			if !w.n.HandsOver() { // otherwise clients wait for the next marsd, which continues the archive
				w.archiver.Drain()
			}
			w.logs.closeChain()
			return false
		}
		pause := minRound
		woken := true
		look.Reset(w.pollInterval())
		select {
		case <-w.ctx.Done():
			w.abandon()
			return false
		case <-w.Woken():
		case <-look.C:
			woken = false
		case <-w.engineChanged():
			pause = progressRound
			if w.device.Exported() && w.remote.IsPrimary() {
				pause = max(pause, w.cfg.Publish) // more rounds would publish nothing
			}
		case c := <-w.step.ready:
			w.complete(c)
		case f := <-w.calls:
			f()
		}
		if woken {
			w.schedule.lastWoken = time.Now()
		}
		unchanged = !woken && w.unchanged()
		w.pace(pause)
	}
}

func (w *worker) closeParts() {
	for _, p := range w.parts {
		p.Close()
	}
}

// pace limits the rounds of a busy resource: progress is published a few times a second, not for every record.
func (w *worker) pace(pause time.Duration) {
	if wait := pause - time.Since(w.schedule.lastRound); wait > 0 {
		select {
		case <-time.After(wait):
		case <-w.Woken():
			w.pace(minRound)
		case c := <-w.step.ready:
			w.complete(c)
		}
	}
}

// Shortest time between two rounds of a resource; progressRound if only the engine has made progress.
const (
	minRound      = 10 * time.Millisecond
	progressRound = 50 * time.Millisecond
)

func (w *worker) engineChanged() <-chan struct{} {
	if e := w.Engine(); e != nil {
		return e.Changed()
	}
	return nil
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
	w.resizer.PrepareGrowth(s) // before the facts: a record of the new part is no damage
	f := w.facts(s)
	for _, p := range w.parts {
		p.Collect(s, &f)
	}
	w.ages.noteLogEnd(s, f)
	w.configureEngine(s) // before a device can appear
	w.configureDiskWaits(s, &f)
	actions := w.decide(s, f)
	msgs := make(message.Set)
	w.Mend(s)
	if m := w.BrokenLinks(); m.Text != "" {
		msgs[msgBroken] = m
	}
	for _, a := range actions {
		if m, ok := a.(plan.Say); ok {
			msgs[m.Key] = message.Message{Text: m.Text, Reason: m.Reason}
			continue
		}
		w.Log.Debug("step", logkey.Action, a.String())
		w.act(s, a)
	}
	w.logs.watchDiscarded(f.Space, msgs)
	w.steerFence(s, &f, msgs)
	w.reserveDevice(s)
	w.publish(s, f, msgs)
	for _, p := range w.parts {
		p.Finish(s, &f, msgs)
	}
	w.noteIdle(before, &f, actions, msgs)
	w.schedule.lastRound = time.Now()
}

// decide returns the actions of the plan. It limits replay before any of them is executed.
func (w *worker) decide(s *symlinktree.Snapshot, f plan.Facts) []plan.Action {
	p := plan.Decide(s, w.Res, f)
	if eng := w.Engine(); eng != nil {
		eng.SetReplayLimit(p.ReplayLimit)
		w.versions.branchedAt.Store(&p.Left)
	}
	return p.Actions
}

// reserveDevice refuses new clients while another node is designated, because what they write can be discarded.
func (w *worker) reserveDevice(s *symlinktree.Snapshot) {
	reason := ""
	if p, ok := schema.Primary.Of(w.Res).Lookup(s); ok && p != w.Node && !plan.HasLeft(s, w.Res, p) && !w.remote.IsOpener() {
		reason = "the primary is " + p
	} else if w.past.WantsClosed() {
		reason = rewindReason
	}
	w.device.Reserve(reason)
}

// designation is the stamp of the link primary, and since when this node knows it.
type designation struct {
	stamp symlinktree.Stamp
	since time.Time
}

// designationSettled reports whether this node has known the present designation for FirstContact.
func (w *worker) designationSettled(s *symlinktree.Snapshot) bool {
	patience := w.cfg.FirstContact
	if e := schema.Primary.Of(w.Res).Read(s); e.Stamp != w.designation.stamp {
		w.designation = designation{e.Stamp, time.Now()}
		time.AfterFunc(patience, w.Wake)
	}
	return time.Since(w.designation.since) >= patience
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
