package pitr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/job"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/logkey"
	"mars/internal/sys/window"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// Config connects a Controller with its node.
type Config struct {
	// BeforeRewind is called before a rollback changes the content. An error cancels the rollback.
	BeforeRewind func() error

	Store *snapshot.Store
	Now   func() time.Time
	Peer  func(name string) *transport.Peer // nil: it is not known
	Alive func() map[string]bool
	// Other returns the Controller of another resource on this node; nil if its disk is not open.
	Other func(symlinktree.Resource) *Controller
	// Room returns why the snapshots of the resource must not grow by so many bytes, and its logs by so many.
	Room func(snapshots, logs int64) error
	// LogsShort measures the space for logs, and reports whether a writer that can wait has to do so.
	LogsShort func() bool
	// ListenFeed opens the socket at which marsadm sends the data of a restore.
	ListenFeed func() (net.Listener, error)
	// Ends reports whether marsd is stopping.
	Ends func() bool
	// Fenced reports whether automatic failover forbids this node to answer as the primary.
	Fenced func() bool
	// AwaitStandbys waits until automatic failover would let this primary answer a FLUSH of its log up to a position.
	AwaitStandbys func(context.Context, logfile.Position) error

	// Transfers bounds the memory of all transfers of the node.
	Transfers *window.Budget
	// ReadRate returns how many bytes a second a transfer may read from the disk; 0: no limit.
	ReadRate func() int64

	Poll    time.Duration // between two attempts, and between two updates of a status link
	Timeout time.Duration // how long a rollback waits for a member that makes no progress
}

// Controller runs point-in-time recovery for one resource: retention, restore points, rollbacks, clones and transfers.
// Its methods can be called from any goroutine.
type Controller struct {
	r        *replica.Replica
	cfg      Config
	store    *snapshot.RecoveryWindow
	ctx      context.Context
	stop     context.CancelFunc
	wg       sync.WaitGroup
	spawning sync.Mutex // orders spawn and Close

	retainer retainer
	rewinder rewinder
	mover    mover
	supply   supply
	feed     atomic.Pointer[schema.FeedState] // nil: no restore runs

	undoWarning atomic.Pointer[string] // nil: there is none that the tree lacks
}

// New returns the Controller of a resource. The caller must call Close.
func New(r *replica.Replica, cfg Config) *Controller {
	p := &Controller{r: r, cfg: cfg, store: snapshot.RecoveryWindowOf(cfg.Store)}
	p.ctx, p.stop = context.WithCancel(context.Background())
	p.retainer = retainer{Controller: p, wake: make(chan struct{}, 1), faked: schema.Faked.Of(r.Res, r.Node).Read(r.Tree).Stamp}
	p.rewinder = rewinder{Controller: p, turn: make(chan struct{}, 1)}
	p.mover = mover{Controller: p}
	p.supply = supply{Controller: p, turn: make(chan struct{}, 1)}
	return p
}

// Close ends all work. It can be repeated.
func (p *Controller) Close() {
	p.spawning.Lock()
	p.stop()
	p.spawning.Unlock()
	p.wg.Wait()
}

// spawn starts work for which Close waits. It returns false after Close.
func (p *Controller) spawn(work func()) bool {
	p.spawning.Lock()
	defer p.spawning.Unlock()
	if p.ctx.Err() != nil {
		return false
	}
	p.wg.Go(work)
	return true
}

// Round starts the work that is due. The worker of the resource calls it at the end of each round. It does not block.
func (p *Controller) Round(d Device) {
	p.retainer.round()
	p.rewinder.round(d)
	p.mover.round()
	Publish(p.r, schema.Feed.Of(p.r.Res, p.r.Node), *cmp.Or(p.feed.Load(), &schema.FeedState{}))
}

// engine returns the engine, or an error if the disk is closed.
func (p *Controller) engine() (*device.Engine, error) {
	if eng := p.r.Engine(); eng != nil {
		return eng, nil
	}
	return nil, job.NotReady.Wrap(snapshot.ErrDetached)
}

// ConsistentEngine returns the engine, or an error if the disk is closed or inconsistent.
func (p *Controller) ConsistentEngine() (*device.Engine, error) {
	if order, incomplete := schema.CloneOf(p.r.Tree, p.r.Res); incomplete {
		return nil, job.NotReady.Errorf("it is %s", order.Describe())
	}
	if lacks := diskstate.LacksAtPosition(p.r.Links(), p.r.Res, p.r.Node); len(lacks) > 0 {
		return nil, job.NotReady.Errorf("it lacks the volume %s", volume.DeviceName(p.r.Res, lacks[0].Name))
	}
	if why := snapshots.Refusal(p.r.MemberState()); why != "" {
		return nil, job.NotReady.Wrap(errors.New(why))
	}
	return p.engine()
}

// Open takes a snapshot of an earlier point in time.
func (p *Controller) Open(ctx context.Context, spec snapshot.Spec, pointInTime string) (*snapshot.Snapshot, error) {
	if m, ok := schema.ParseSnapshotPointInTime(pointInTime); ok {
		return p.reopen(ctx, spec, m)
	}
	m, err := timeline.ParsePointInTime(pointInTime, p.cfg.Now())
	if err != nil {
		return nil, err
	}
	if err := snapshot.MissingDir(p.cfg.Store); err != nil {
		return nil, err
	}
	if eng := p.r.Engine(); eng != nil && !m.Time.IsZero() {
		if err := p.checkComplete(ctx, eng, m.Time); err != nil {
			return nil, err
		}
	}
	return p.open(ctx, spec, m)
}

// reopen takes a new snapshot with the content of an existing snapshot of this node.
func (p *Controller) reopen(ctx context.Context, spec snapshot.Spec, m schema.SnapshotPointInTime) (*snapshot.Snapshot, error) {
	from, err := p.userSnapshot(m.Name)
	if err != nil {
		return nil, err
	}
	if from.Info().At.String() != m.At {
		return nil, fmt.Errorf("the snapshot %s was replaced meanwhile", m.Name)
	}
	return p.store.Reopen(ctx, spec, from)
}

// userSnapshot returns a snapshot that a user has taken, unless it mixes two points in time.
func (p *Controller) userSnapshot(name string) (*snapshot.Snapshot, error) {
	snap := p.cfg.Store.Get(name)
	switch {
	case snap == nil || snapshot.IsInternal(name):
		return nil, fmt.Errorf("the snapshot %s was deleted", name)
	case snapshot.InsideRewind(snap):
		return nil, fmt.Errorf("the snapshot %s was taken during a rollback, so it mixes two points in time", name)
	}
	return snap, nil
}

// open takes the snapshot of a point in time up to which this member is known to have every write.
func (p *Controller) open(ctx context.Context, spec snapshot.Spec, m timeline.PointInTime) (*snapshot.Snapshot, error) {
	eng, err := p.engine()
	if err != nil {
		return nil, err
	}
	// Records reach the timeline together with the disk.
	if t := p.store.Timeline(); t.Growing() && m.RestorePoint == "" {
		_, known := t.Cut(m.At)
		if !known && (m.Time.IsZero() || m.Time.After(t.Points[len(t.Points)-1].End().Time)) {
			if err := p.drain(ctx, eng); err != nil {
				return nil, err
			}
		}
	}
	if !m.Time.IsZero() {
		line := history.CurrentBranch(ctx, p.store.Timeline(), p.r.Links(), p.r.Res, p.r.Node)
		if _, err := line.Find(ctx, m); errors.Is(err, timeline.ErrOutside) {
			return nil, err
		}
	}
	return p.store.Open(ctx, spec, m)
}

// Jobs returns the handlers of the jobs of point-in-time recovery.
func (p *Controller) Jobs() job.Handlers {
	return job.Handlers{
		job.RestorePoint.Handler(p.setRestorePoint),
		job.Rewind.Handler(p.rewinder.run),
		job.Unmark.Handler(func(_ context.Context, args job.RestorePointArgs, _ job.Run) (job.None, error) {
			return job.None{}, p.store.Unpin(args.Name)
		}),
		job.EndRewind.Handler(func(ctx context.Context, args job.EndRewindArgs, r job.Run) (job.None, error) {
			return job.None{}, p.rewinder.keepContent(ctx, args.Force, r.Progress)
		}),
		job.WriteBack.Handler(func(ctx context.Context, _ job.None, _ job.Run) (job.Position, error) {
			at, err := p.awaitPosition(ctx)
			return job.Position{Position: at}, err
		}),
		job.Fill.Handler(func(ctx context.Context, args job.FillArgs, r job.Run) (job.Filled, error) {
			return p.fill(ctx, args.Order, r.Progress)
		}),
	}
}

// writeBack writes the log to the disk, and returns the position of the disk. It fails in emergency mode, where the disk
// has no position.
func writeBack(ctx context.Context, eng *device.Engine) (logfile.Position, error) {
	if err := eng.WriteBack(ctx); err != nil {
		return logfile.Position{}, err
	}
	st := eng.Status()
	if bypassesLog(st) {
		return logfile.Position{}, job.NotReady.Wrap(device.ErrDirect)
	}
	return st.Applied, nil
}

func bypassesLog(st device.Status) bool {
	return st.Mode == device.Bypassing || st.Mode == device.Draining
}

// Publish sets a status link, or deletes it if the value is zero. A former member publishes nothing.
func Publish[T comparable](r *replica.Replica, link *schema.Link[T], v T) {
	var zero T
	switch {
	case !r.Member():
	case v != zero:
		r.Put(link.To(v))
	case link.Exists(r.Tree):
		if err := r.Tree.Delete(link.Path); err != nil {
			r.Log.Error("cannot delete link", logkey.Path, link.Path, logkey.Err, err)
		}
	}
}
