package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/fetch"
	"mars/cluster/fullsync"
	"mars/cluster/internal/past"
	"mars/cluster/internal/past/snapshots"
	"mars/cluster/internal/role/clients"
	"mars/cluster/internal/state/message"
	"mars/cluster/internal/verify/verifier"
	"mars/cluster/internal/volumes/devices"
	"mars/cluster/local"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/format/snapshot"
	"mars/internal/format/volume"
	"mars/logfile"
	"mars/symlinktree"
)

// worker drives one resource on this node: it reads links and facts, lets package plan decide, executes the actions,
// and publishes the results. Its parts have state of their own. Fields without another remark belong to its run
// goroutine.
type worker struct {
	*local.Replica
	n     *Node
	stop  chan struct{}
	done  chan struct{}
	once  sync.Once
	calls chan func() // functions of background jobs for the run goroutine

	settled chan struct{} // see noteSettled

	ctx    context.Context // of the run goroutine
	cancel context.CancelFunc

	device      *devices.Set
	clients     *clients.Registry
	fetch       *fetch.Fetcher
	sync        *fullsync.Syncer
	verify      *verifier.Verifier
	step        step
	own         ownLogs
	disk        openDisk
	designation designation
	tailCutAt   logfile.Position // see plan.Facts
	status      publishedState
	schedule    schedule
	logs        logs
	ages        logAges
	discarded   discardedLogs

	snapshots *snapshot.Store   // can be used from any goroutine
	keeper    *snapshots.Keeper // of the snapshots of users
	past      *past.Past

	branchedAt atomic.Pointer[logfile.Position] // where the history that is followed leaves the log that replay is in; zero: it does not
	holding    atomic.Bool                      // holdDisk runs

	resizeRetry  local.Backoff
	volumeRetry  local.Backoff // of disks of further volumes that could not be opened
	rewriteRetry local.Backoff // of copies that could not be synced; nothing waits for it
}

// step is the transition that runs in the background. Only one at a time uses disk and log.
type step struct {
	name            string // "": none
	failed          string // name of the last step, if it has failed
	err             error  // of that step
	becomingPrimary bool   // it makes this node primary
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

// ownLogs is what is known of the logs that this node has written.
type ownLogs struct {
	recovered       atomic.Bool // their real end is known; before, peers get only what was published
	endsPublished   bool        // their lengths are in the tree
	damage          *plan.Damage
	damageErr       error        // after damage
	maxDiscardedSeq int          // highest number of a log that was set aside, or of which a part was discarded
	diskAheadOf     logfile.Name // log that has lost writes that the disk can have: see plan.Facts.Tainted
}

// openDisk is the disk while it is attached, and what is known of one that could not be attached.
type openDisk struct {
	*device.Disk                              // nil: closed
	lineage      *lineage.Tracker             // which logs the disk has; nil while it is closed
	other        *plan.OtherDisk              // see plan.Facts.OtherDisk
	adopted      atomic.Bool                  // it differs, the administrator has accepted it, and other members do not know that yet
	lostFrom     int64                        // the published value of Engine.LostFrom
	size         atomic.Int64                 // in bytes, as it was published last; of all volumes
	prepared     volume.Layout                // of the resource after the growth for which the engine zeroes its disks
	logged       atomic.Pointer[loggedLayout] // the last layout record that this marsd has written
	problems     map[string]string            // why disks of further volumes could not be opened, by volume
	fault        diskFault
}

// publishedState is what status links have shown and nothing else stores.
type publishedState struct {
	removed  removedLog
	damage   damagedSource
	rates    rates
	progress versionPace
	fetched  versionPace
}

func newWorker(n *Node, r symlinktree.Resource) *worker {
	retry := local.Backoff{Min: n.cfg.RetryMin, Max: n.cfg.RetryMax}
	w := &worker{
		Replica: (&local.Replica{Node: n.cfg.Node, Res: r, Root: n.cfg.Root, Tree: n.tree, FS: n.cfg.FS,
			Log: n.log.With(keyResource, string(r))}).Init(),
		n: n, stop: make(chan struct{}), done: make(chan struct{}), calls: make(chan func(), 4), settled: make(chan struct{}),
		step:        step{ready: make(chan completion, 1), backoff: local.Backoff{Min: n.cfg.RetryMin, Max: maxHoldoff}},
		disk:        openDisk{lostFrom: math.MaxInt64},
		resizeRetry: retry, volumeRetry: retry, rewriteRetry: retry,
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.clients = n.exports.newRegistry(w.Replica)
	w.device = n.newDevices(w)
	w.openSnapshots()
	w.fetch = fetch.New(w.ctx, w.Replica, fetch.Config{
		RetryMin: n.cfg.RetryMin, RetryMax: n.cfg.RetryMax, Scan: n.cfg.Scan,
		Peer: n.peers.Client, Alive: n.peers.Alive, Back: n.peers.ReconnectedSince, Room: n.mayFetch, Later: w.callLater, Cut: w.cutCopy,
	})
	w.sync = fullsync.New(w.ctx, w.Replica, &n.slots, fullsync.Config{
		RetryMin: n.cfg.RetryMin, RetryMax: n.cfg.RetryMax, Publish: n.cfg.Publish, Sizes: n.cfg.SyncSizes,
		Peer: n.peers.Client, Alive: n.peers.Alive, Later: w.callLater, Run: w.inRun, Idle: func() bool {
			return w.step.name == ""
		}, Next: n.wakeAll,
		CheckDisk: w.checkClosedDisk, GivenUp: func() bool { return w.maxDiscardedSeq() > 0 }, ForgetDoubts: w.forgetOldContent,
	})
	w.verify = w.newVerifier()
	w.restoreDiskFault()
	return w
}

// file returns the path of a file that this node keeps for the resource.
func (w *worker) file(row schema.Row2[symlinktree.Resource, string, string]) string {
	return filepath.Join(w.Root, row.Of(w.Res, w.Node).Path)
}

func (w *worker) close() { w.once.Do(func() { close(w.stop); w.Wake() }) }

func (w *worker) closing() bool {
	select {
	case <-w.stop:
		return true
	default:
		return false
	}
}

// run decides, acts and publishes in rounds, until the resource is detached after close.
func (w *worker) run() {
	defer close(w.done)
	w.keeper.Start()
	defer w.closeSnapshots()
	defer w.verify.Close()
	defer w.cancel()
	look := time.NewTimer(w.n.cfg.Scan)
	defer look.Stop()
	for unchanged := false; ; {
		if w.device.Left() {
			w.abandon()
			return
		}
		if !unchanged {
			w.round()
			w.noteSettled()
		}
		if w.removable() && w.n.retire(w) {
			return
		}
		if w.closing() && w.step.name == "" && w.Engine() == nil {
			w.closeChain()
			return
		}
		pause := minRound
		woken := true
		look.Reset(w.pollInterval())
		select {
		case <-w.ctx.Done():
			w.abandon()
			return
		case <-w.Woken():
		case <-look.C:
			woken = false
		case <-w.engineChanged():
			pause = progressRound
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

// closeChain closes the logfiles, which a detach leaves open for peers.
func (w *worker) closeChain() {
	chain, _ := w.Storage()
	w.SetStorage(nil, nil)
	if chain != nil {
		chain.Close()
	}
}

func (w *worker) engineChanged() <-chan struct{} {
	if e := w.Engine(); e != nil {
		return e.Changed()
	}
	return nil
}

func (w *worker) round() {
	if err := w.openChain(); err != nil {
		w.Log.Error("cannot open the logfiles", keyPath, w.Dir(), keyErr, err)
		return
	}
	w.schedule.idle.Store(nil)
	var before polledInputs
	if w.quiet() {
		before = w.polledInputs() // read first, so that later changes are noticed
	}
	w.reportLostTail()
	w.publishOwnEnds()
	s := w.Links()
	if w.step.name == "" {
		w.device.Update()
	}
	w.retryDecidedDisk(s)
	w.prepareGrowth(s) // before the facts: a record of the new part is no damage
	f := w.facts(s)
	if w.step.name == "" {
		if detach := w.device.SteerFuse(); detach != nil && w.step.backoff.Reason() == "" {
			w.begin("detach-fuse", detach)
		}
	}
	w.closeDeviceForRewind(&f)
	w.noteLogEnd(s, f)
	w.configureEngine(s) // before a device can appear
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
		w.Log.Debug("step", keyAction, a.String())
		w.act(a)
	}
	w.watchDiscarded(f.Space, msgs)
	w.reserveDevice(s)
	w.publish(s, f, msgs)
	w.keeper.Wake()
	w.verifyRound(s, f)
	w.pastRound(s, f)
	w.fetch.Looked()
	w.noteIdle(before, &f, actions, msgs)
	w.schedule.lastRound = time.Now()
}

// reserveDevice refuses new clients while another node is designated, because what they write can be discarded.
func (w *worker) reserveDevice(s *symlinktree.Snapshot) {
	reason := ""
	if p, ok := schema.Primary.Of(w.Res).Lookup(s); ok && p != w.Node && !plan.HasLeft(s, w.Res, p) {
		reason = "the primary is " + p
	} else if w.past.WantsClosed() {
		reason = rewindReason
	}
	w.device.Reserve(reason)
}

// openChain opens the resource's logfiles once the directory exists.
func (w *worker) openChain() error {
	if c, _ := w.Storage(); c != nil {
		return nil
	}
	c, err := w.newChain()
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := errors.Join(c.CutFill(w.Node), w.fetch.Inherit(c)); err != nil {
		return errors.Join(err, c.Close())
	}
	w.SetStorage(c, nil)
	return nil
}

// designation is the stamp of the link primary, and since when this node knows it.
type designation struct {
	stamp symlinktree.Stamp
	since time.Time
}

// designationSettled reports whether this node has known the present designation for FirstContact.
func (w *worker) designationSettled(s *symlinktree.Snapshot) bool {
	patience := w.n.cfg.FirstContact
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

// transition is a step that waits for the disk or the log. apply runs in the run goroutine, also after an error: it
// stores what has become true.
type transition = func(ctx context.Context) (apply func(), err error)

// begin runs a transition in the background; only one at a time.
func (w *worker) begin(name string, f transition) {
	w.step.name = name
	w.Log.Info("begin", keyAction, name)
	go func() {
		apply, err := f(w.ctx)
		w.step.ready <- completion{name, err, apply}
	}()
}

func (w *worker) complete(c completion) {
	w.step.name, w.step.failed, w.step.err, w.step.becomingPrimary = "", "", c.err, false
	if c.apply != nil {
		c.apply() // also after an error
	}
	if c.err != nil {
		w.step.failed = c.name
		w.step.backoff.Fail(fmt.Sprintf("%s of %s: %v", c.name, w.Res, c.err), w.Wake)
		w.Log.Error("failed", keyAction, c.name, keyErr, c.err)
		return
	}
	w.step.backoff.OK()
	w.Log.Info("done", keyAction, c.name)
	w.Wake()
}

// maxHoldoff is the longest pause after a transition that has failed.
const maxHoldoff = 30 * time.Second
