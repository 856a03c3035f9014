package events

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/model/elapsed"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/symlinktree"
	"mars/transport"
)

const (
	// maxInterval is the longest time between two rounds of the Keeper.
	maxInterval = time.Second
	// guardMargin is how long before a kill a gap begins. It covers a failover whose event waits for its service.
	guardMargin = serviceWait + 10*time.Second
	// upkeepInterval is how often the Keeper deletes old entries, and moves the begin of a possible gap.
	upkeepInterval = 20 * time.Second
)

// Peers is what the Keeper needs of the other nodes.
type Peers interface {
	Alive() map[string]bool
	Client(name string) *transport.Peer
	ClockOffsets() map[string]time.Duration
	EndedSilence(name string) (from, until time.Time)
}

// Config has what the Keeper gets of its node.
type Config struct {
	Node, Build string
	FS          vfs.FS
	Now         func() time.Time
	Log         *slog.Logger
	Interval    time.Duration // between two rounds; at most a second is used
	Age         time.Duration // how long events are kept

	DiskGracePeriod, DiskDeadline time.Duration // see cluster.Config

	Tree     *symlinktree.Tree
	LinkAges *elapsed.Links
	Identity *transport.Identity
	Peers    Peers
	Queue    *eventlog.Queue
	// Status returns the present state of a resource.
	Status func(symlinktree.Resource) *status.Context
}

// Keeper keeps the event log of a node.
type Keeper struct {
	cfg        Config
	dir        eventlog.Dir
	writer     atomic.Pointer[eventlog.Writer] // nil until the log could be read
	guard      *eventlog.Guard                 // nil until it could be created
	promotions *promotions
	returns    *returns
	copier     *copier
	wake       chan struct{}

	began    time.Time
	upkeepAt time.Time
	failing  bool // the last round has failed
}

// New returns the Keeper of a node. Call it before the workers start, so that it sees each promotion. It touches no file.
func New(cfg Config) *Keeper {
	cfg.Interval = min(cfg.Interval, maxInterval)
	k := &Keeper{cfg: cfg, dir: eventlog.At(cfg.FS, cfg.Tree.Root(), cfg.Node), promotions: newPromotions(cfg), began: cfg.Now()}
	k.returns = newReturns(cfg)
	k.copier = newCopier(cfg)
	k.wake = make(chan struct{}, 1)
	cfg.Queue.Record(eventlog.Event{Kind: eventlog.Started, Host: cfg.Node, Text: "marsd " + cfg.Build + " started on " + cfg.Node})
	cfg.Tree.OnEdit(func(e symlinktree.Entry) { cfg.Queue.Record(editEvent(e)) })
	return k
}

// Run works until ctx ends. Call Close or Abandon afterwards.
func (k *Keeper) Run(ctx context.Context) {
	defer k.copier.wait()
	for {
		k.noteResult(k.round())
		if w := k.writer.Load(); w != nil {
			k.copier.start(ctx, w)
		}
		select {
		case <-ctx.Done():
			return
		case <-k.wake:
		case <-time.After(k.cfg.Interval):
		}
	}
}

// NoteOwnLog tells that this node has begun a log, which can be a failover that a command waits for. It does not block.
func (k *Keeper) NoteOwnLog() { wait.TrySend(k.wake) }

// Close records the end of marsd, after its workers have stopped. The peers get these events after the next start.
func (k *Keeper) Close(reloads bool) {
	text := "marsd stopped on " + k.cfg.Node
	if reloads {
		text += ", for a reload"
	}
	k.promotions.look()
	k.promotions.flush()
	k.cfg.Queue.Record(eventlog.Event{Kind: eventlog.Stopped, Host: k.cfg.Node, Text: text})
	err := k.cfg.Queue.Flush(k.dir)
	if w := k.writer.Load(); w != nil && err == nil && !reloads { // writes wait during a reload, so that syncs nothing
		err = k.collect(w)
	}
	if err != nil || k.guard == nil {
		k.Abandon()
		return
	}
	k.noteResult(k.guard.Close())
}

// Abandon ends like a killed process, so that the next marsd reports a gap.
func (k *Keeper) Abandon() {
	if k.guard != nil {
		k.guard.Abandon()
	}
}

func (k *Keeper) round() error {
	k.promotions.look()
	w, err := k.open()
	if err != nil {
		return err
	}
	k.returns.look()
	err = errors.Join(k.createGuard(), k.collect(w), k.publish(w))
	if time.Since(k.upkeepAt) < upkeepInterval {
		return err
	}
	k.upkeepAt = time.Now()
	if err == nil && time.Since(k.began) > guardMargin {
		err = k.advanceGuard()
	}
	return errors.Join(err, w.Expire(oldestSeq(k.cfg))) // also on a full file system
}

func (k *Keeper) noteResult(err error) {
	if err != nil && !k.failing {
		k.cfg.Log.Warn("cannot write the event log; it will show a gap", logkey.Err, err)
	}
	k.failing = err != nil
}

// open returns the writer. Its first success also records the links that were edited while no marsd ran, and resumes the
// failovers of the previous marsd.
func (k *Keeper) open() (*eventlog.Writer, error) {
	if w := k.writer.Load(); w != nil {
		return w, nil
	}
	w, err := k.dir.Open()
	if err != nil {
		return nil, err
	}
	last := w.Position(k.cfg.Node).Newest()
	if err := k.resumeFailovers(symlinktree.Stamp(last)); err != nil {
		return nil, err
	}
	if last > 0 {
		for _, e := range editedBetween(k.cfg.FS, k.cfg.Tree, symlinktree.Stamp(last), k.promotions.started) {
			k.cfg.Queue.Record(editEvent(e))
		}
	}
	k.writer.Store(w)
	return w, nil
}

// resumeFailovers tells the parts which events of failovers this node has recorded already.
func (k *Keeper) resumeFailovers(lastEntry symlinktree.Stamp) error {
	logged, err := k.dir.Read(eventlog.Filter{Kinds: eventlog.FailoverKinds})
	if err != nil {
		return err
	}
	logged = slices.DeleteFunc(logged, func(e eventlog.Event) bool { return e.Node != k.cfg.Node || e.Failover == nil })
	k.promotions.resume(logged, lastEntry)
	k.returns.resume(logged)
	return nil
}

func (k *Keeper) createGuard() (err error) {
	if k.guard == nil {
		k.guard, err = k.dir.Guard(k.began)
	}
	return err
}

// advanceGuard replaces a guard that cannot be renamed, for example because someone has deleted the directory.
func (k *Keeper) advanceGuard() error {
	err := k.guard.Advance(k.cfg.Now().Add(-guardMargin))
	if err != nil {
		k.guard.Abandon()
		k.guard, k.began = nil, k.cfg.Now()
	}
	return err
}

// collect moves the queue and the inbox into the log.
func (k *Keeper) collect(w *eventlog.Writer) error {
	err := k.cfg.Queue.Flush(k.dir)
	author := eventlog.Author{
		Stamp:       func() int64 { return int64(k.cfg.Tree.Clock().Now()) },
		ClockOffset: func() time.Duration { return clockOffset(k.cfg.Peers.ClockOffsets()) },
		Sign:        func(e eventlog.Entry) string { return sign(k.cfg.Identity, k.cfg.Node, e) },
	}
	return errors.Join(err, w.Collect(author, k.cfg.Now()))
}

// publish tells the peers that there are new entries.
func (k *Keeper) publish(w *eventlog.Writer) error {
	link, newest := schema.NewestEvent.Of(k.cfg.Node), symlinktree.Stamp(w.Position(k.cfg.Node).Newest())
	if newest == 0 || link.Is(k.cfg.Tree, newest) || !schema.Address.Of(k.cfg.Node).Exists(k.cfg.Tree) {
		return nil
	}
	return k.cfg.Tree.Set(link.To(newest))
}

// oldestSeq returns the number of the oldest entry that is kept.
func oldestSeq(cfg Config) int64 { return int64(cfg.LinkAges.Before(cfg.Age, cfg.Tree.Clock().Now())) }

// minClockOffset is the least difference of clocks that is corrected. A greeting cannot measure a smaller one.
const minClockOffset = time.Second

// clockOffset returns how far this node is behind the median of all clocks, its own included. Of two, the later counts.
func clockOffset(ahead map[string]time.Duration) time.Duration {
	offsets := append(slices.Collect(maps.Values(ahead)), 0)
	slices.Sort(offsets)
	if median := offsets[len(offsets)/2]; median.Abs() >= minClockOffset {
		return median.Round(time.Millisecond)
	}
	return 0
}
