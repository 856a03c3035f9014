package snapshots

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// Config connects a Keeper with its node.
type Config struct {
	Store   *snapshot.Store
	Changed chan struct{} // gets a value when Store has changed; its capacity is 1
	// Open exports a volume of a snapshot under a name, on a copy of the listener that an earlier marsd has left for it,
	// if there is one. nil: snapshots are not exported.
	Open  func(eng *device.Engine, s *snapshot.Snapshot, name, volume string, waiting *export.Inherited) (*device.Export, error)
	Block export.BlockDevices // nil: none
	Fuse  export.FuseMaker    // nil: none; used if Block is nil

	// OpenRecoveryWindow takes a snapshot of an earlier point in time.
	OpenRecoveryWindow func(ctx context.Context, spec snapshot.Spec, pointInTime string) (*snapshot.Snapshot, error)

	Leftovers map[schema.SnapshotPart]export.Leftover // the Keeper owns them
	Down      time.Time                               // last heartbeat of the marsd that has left them

	Ends     func() bool // marsd is stopping
	HandOver func() bool // ... and hands its connections to the next one
	Give     func(name string, parts []nbd.Handed)

	Poll  time.Duration // users are counted this often while a snapshot is exported
	Lease time.Duration // a request that is not renewed for so long expires
}

// Keeper controls the snapshots of one resource in a goroutine of its own. Without snapshots and requests it has no
// timer. Its methods can be called from any goroutine.
type Keeper struct {
	r      *replica.Replica
	cfg    Config
	engine atomic.Pointer[device.Engine] // nil: the disk is closed
	idle   chan struct{}                 // run receives from it between two rounds
	stop   context.CancelFunc
	wg     sync.WaitGroup

	mu        sync.Mutex // held during a round; guards the fields below
	ctx       context.Context
	started   time.Time
	looked    bool // the requests have been read once
	leases    map[string]*leased
	taking    *attempt // nil: none
	exports   map[string]*exported
	lastPoll  time.Time
	lastBytes time.Time
}

// attempt is a snapshot that is being taken.
type attempt struct {
	spec   snapshot.Spec
	cancel context.CancelFunc
	result chan error

	meter    wording.ProgressMeter
	measured time.Time
	indexed  string
}

// describe tells how much of the retained log is read. The text changes once a second, because each change writes a
// link.
func (t *attempt) describe(store *snapshot.Store) string {
	if read, total := snapshot.Indexed(store, t.spec.Name); total > 0 && time.Since(t.measured) >= time.Second {
		t.measured = time.Now()
		t.indexed = t.meter.Text(t.measured, read, total)
	}
	return t.indexed
}

// Intervals of a Keeper.
const (
	busyPoll     = 100 * time.Millisecond // between two rounds while marsadm waits, and between two attempts
	requestGrace = time.Second            // see request.InGracePeriod
	bytesPolls   = 5                      // the space of a snapshot is published after so many times Config.Poll
	keySnapshot  = "snapshot"
)

// New returns the Keeper of a resource.
func New(r *replica.Replica, cfg Config) *Keeper {
	k := &Keeper{r: r, cfg: cfg, idle: make(chan struct{}), started: time.Now(), exports: make(map[string]*exported)}
	k.ctx, k.stop = context.WithCancel(context.Background())
	return k
}

// Start starts the goroutine of the Keeper. The caller must call Close.
func (k *Keeper) Start() { k.wg.Go(k.run) }

// Wake starts a round soon. It does not block.
func (k *Keeper) Wake() { wait.TrySend(k.cfg.Changed) }

// Publish returns after a whole round, so that the tree has the states of all snapshots, or after Close.
func (k *Keeper) Publish() {
	for range 2 { // the first value starts the round, and the second one is taken after it
		select {
		case k.idle <- struct{}{}:
		case <-k.ctx.Done():
		}
	}
}

// Attach makes the snapshots readable after the disk was opened. It does not block.
func (k *Keeper) Attach(eng *device.Engine) {
	k.engine.Store(eng)
	k.Wake()
}

// Detach ends all exports before the disk is closed, even those in use. A marsd that stops leaves devices and
// connections to the next one as far as it can.
func (k *Keeper) Detach() {
	k.engine.Store(nil)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.taking != nil {
		k.taking.cancel()
	}
	k.round()
}

// Reshape ends the exports of the volumes that a layout lacks, and then calls apply, which gives the engine that layout.
// So no read that has begun gets the zeroes of a hole.
func (k *Keeper) Reshape(next volume.Layout, apply func() error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	defer k.Wake()
	for _, x := range k.exports {
		x.closeRemoved(next)
	}
	return apply()
}

// Close stops the Keeper. It ends remaining exports as a kill of marsd would, and publishes nothing. It can be repeated.
func (k *Keeper) Close() {
	k.stop()
	k.mu.Lock()
	for name, x := range k.exports {
		x.atOnce(func(_ int, one *served) { one.abandon() })
		delete(k.exports, name)
	}
	k.mu.Unlock()
	k.wg.Wait()
}

func (k *Keeper) run() {
	for {
		k.mu.Lock()
		k.round()
		var timer <-chan time.Time
		if pause := k.pause(); pause > 0 {
			timer = time.After(pause)
		}
		k.mu.Unlock()
		select {
		case <-k.ctx.Done():
			return
		case <-k.cfg.Changed:
		case <-k.idle:
		case <-timer:
		}
	}
}

// pause returns the time until the next round if nothing wakes the Keeper; 0: none is needed.
func (k *Keeper) pause() time.Duration {
	for _, l := range k.leases {
		if !l.answer.Final() {
			return min(busyPoll, k.cfg.Poll)
		}
	}
	if len(k.leases)+len(k.exports)+len(k.cfg.Leftovers) > 0 {
		return k.cfg.Poll
	}
	return 0
}

// round decides and acts. It publishes the states before the answers, so that marsadm finds the state of a snapshot
// that it has been told about.
func (k *Keeper) round() {
	if k.ctx.Err() != nil {
		return
	}
	eng, in := k.engine.Load(), sync.OnceValue(k.r.MemberState) // a resource without snapshots does not read it
	k.finishTake()
	list := k.list()
	k.steerExports(list, eng, in)
	for _, a := range decide(k.facts(list, eng, in)) {
		k.act(a, eng)
	}
	k.publishStates(eng)
	k.publishAnswers()
}

// list returns the snapshots of users.
func (k *Keeper) list() []snapshot.Info {
	return lists.Filter(k.cfg.Store.List(), func(s snapshot.Info) bool { return !snapshot.IsInternal(s.Name) })
}

func (k *Keeper) facts(list []snapshot.Info, eng *device.Engine, in func() plan.MemberState) (f facts) {
	f.Requests, f.Orphans = k.readRequests()
	if len(f.Requests) > 0 {
		_, f.Refusal = k.extent(in())
	}
	if k.taking != nil {
		f.Taking, f.Indexed = k.taking.spec.Token, k.taking.describe(k.cfg.Store)
	}
	switch {
	case eng != nil:
	case k.cfg.Ends():
		f.Closed = "marsd was stopped or reloaded"
	default:
		f.Closed = "the disk was detached"
	}
	for _, info := range list {
		s := kept{Info: info, Preparing: f.Closed != "" && f.Refusal == ""}
		if x := k.exports[info.Name]; x != nil {
			s.Users, s.Preparing = x.users(), x.preparing()
		}
		f.Snapshots = append(f.Snapshots, s)
	}
	return f
}

// Refusal returns why this node cannot take a snapshot; "" if it can.
func Refusal(in plan.MemberState) string {
	switch {
	case !in.Member || !in.Attach:
		return "the disk is detached"
	case in.OtherDisk:
		return "the disk is not the one that this node has written"
	case !in.Consistent():
		return "the disk is not consistent: its initial sync or resync has not finished"
	}
	return ""
}

func (k *Keeper) act(a action, eng *device.Engine) {
	switch a := a.(type) {
	case answer:
		k.answer(a.Token, a.Verdict, a.Text)
	case take:
		k.beginTake(a, eng)
	case cancelTake:
		k.taking.cancel()
	case remove:
		k.remove(a)
	case forget:
		k.forget(a.Token)
	}
}

// beginTake takes a snapshot in the background, because it waits for writeback.
func (k *Keeper) beginTake(a take, eng *device.Engine) {
	ctx, cancel := context.WithCancel(k.ctx)
	t := &attempt{spec: a.Spec, cancel: cancel, result: make(chan error, 1), measured: time.Now()}
	k.taking = t
	k.wg.Go(func() {
		defer k.Wake()
		defer cancel()
		if a.PointInTime != "" {
			_, err := k.cfg.OpenRecoveryWindow(ctx, a.Spec, a.PointInTime)
			t.result <- err
			return
		}
		end, _ := k.extent(k.r.MemberState())
		a.Spec = snapshot.EndingAt(a.Spec, end)
		_, err := eng.TakeSnapshot(ctx, a.Spec)
		if err == nil && ctx.Err() == nil {
			limit, why := k.extent(k.r.MemberState()) // a full resync may have begun meanwhile
			volumesChanged := limit != 0 && limit != end
			if why != "" || volumesChanged {
				err = errors.Join(errors.New(cmp.Or(why, "the volumes have changed meanwhile")), k.cfg.Store.Delete(a.Name))
			}
		}
		t.result <- err
	})
}

// finishTake handles the result of an attempt that has ended.
func (k *Keeper) finishTake() {
	if k.taking == nil || len(k.taking.result) == 0 {
		return
	}
	spec, err := k.taking.spec, <-k.taking.result
	k.taking = nil
	switch l := k.leases[spec.Token]; {
	case err == nil || l == nil:
	case errors.Is(err, device.ErrState), errors.Is(err, syscall.ESHUTDOWN), errors.Is(err, snapshot.ErrDetached),
		errors.Is(err, context.Canceled), DiskPauses(k.r.Engine(), err):
		l.pause, l.pauseEnd = err.Error(), time.Now().Add(busyPoll)
	default:
		k.r.Log.Warn("cannot take a snapshot", keySnapshot, spec.Name, logkey.Err, err)
		k.answer(spec.Token, schema.SnapshotRefused, err.Error())
	}
}

// remove ends the export of a snapshot, and deletes it.
func (k *Keeper) remove(a remove) {
	lost := ""
	if x := k.exports[a.Name]; x != nil {
		var closed bool
		lost, closed = x.close(a.Force)
		if !closed {
			verdict := schema.SnapshotInUse
			if time.Since(k.leases[a.Token].since) < requestGrace {
				verdict = schema.SnapshotWaits
			}
			k.answer(a.Token, verdict, lost)
			return
		}
		delete(k.exports, a.Name)
	}
	for part := range k.cfg.Leftovers {
		if part.Snapshot == a.Name {
			k.dropLeftover(part)
		}
	}
	why := ""
	if s := k.cfg.Store.Get(a.Name); s != nil && s.Info().Temporary {
		why = whyEnded(s.Info()) // since the decision
	}
	switch err := k.cfg.Store.Delete(a.Name); {
	case err != nil:
		k.r.Log.Error("cannot delete a snapshot", keySnapshot, a.Name, logkey.Err, err)
		k.answer(a.Token, schema.SnapshotRefused, err.Error())
	case why != "" && a.Token != "" && k.leases[a.Token].order == schema.OrderRelease:
		k.answer(a.Token, schema.SnapshotEnded, why)
	default:
		k.answer(a.Token, schema.SnapshotDeleted, lost)
	}
}
