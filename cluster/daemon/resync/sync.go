// Package resync brings a disk up to date when replay alone cannot, by copying the device of the primary. It compares
// the whole device in the initial sync and in a full resync, and otherwise only the blocks that can differ, as after a
// split brain. The comments say resync for all of these. The package also answers the requests of members that resync
// from this node.
package resync

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// Config connects a Syncer with its node and with the run goroutine of its resource.
type Config struct {
	RetryMin, RetryMax time.Duration // pauses after failures
	Publish            time.Duration // shortest interval between two publications of the progress
	Sizes              device.SyncSizes

	Peer  func(name string) *transport.Peer // nil if unknown
	Alive func() map[string]bool            // reachable peers
	Later func(func())                      // calls a function in the run goroutine
	Run   func(context.Context, func())     // like the previous field, unless the context ends first
	Idle  func() bool                       // no transition is running; for the run goroutine
	Next  func()                            // starts the next waiting resync of this node

	CheckDisk func(*plan.MemberState) error // checks that the closed disk is the one that this node has written
	GivenUp   func() bool                   // a part of a log was discarded: the disk may have writes of it that are in no log
	// forgets what was discarded or declared about the old content of the disk, because all of it will be compared
	ForgetDoubts func() error
	// Expect gets the most bytes that a resync overwrites before it begins, and 0 after its copy. It may be nil.
	Expect func(bytes int64)
}

// Syncer runs the resyncs of one resource. Only the run goroutine of the resource may call its methods, unless they say
// otherwise.
type Syncer struct {
	r    localReplica
	own  ownLinks
	node string
	res  symlinktree.Resource
	root string // the directory of the tree
	fs   vfs.FS
	log  *slog.Logger

	cfg   Config
	ctx   context.Context
	slots *Slots

	offering    wait.Mutex                         // held by Offer
	cancelOffer atomic.Pointer[context.CancelFunc] // of the latest Offer

	job          *job
	retry        replica.Backoff
	retryPending atomic.Bool // the last resync has failed, and the pause of retry is not over
}

// job is one running resync.
type job struct {
	peer   string
	cancel context.CancelFunc
	done   chan struct{}

	arrived atomic.Int64 // bytes of answers; on a slow network they show the progress long before a request ends
	stalled atomic.Bool  // no progress for a while
}

// peer is the member from which the device is copied.
type peer struct {
	name   string
	client *transport.Peer
}

// Start begins a resync if there is a slot for it.
func (s *Syncer) Start(a plan.Sync, limit int) {
	client := s.cfg.Peer(a.Peer)
	eng := s.r.Engine()
	if client == nil || eng == nil || s.retry.Reason() != "" || !s.slots.acquire(s.res, limit) {
		return
	}
	s.retryPending.Store(false)
	ctx, cancel := context.WithCancel(s.ctx)
	j := &job{peer: a.Peer, cancel: cancel, done: make(chan struct{})}
	s.job = j
	go func() {
		var watch sync.WaitGroup
		watch.Go(func() { s.watch(ctx, j, eng) })
		err := s.run(ctx, j, &peer{a.Peer, client}, a.Restart)
		cancel()
		watch.Wait()
		close(j.done)
		s.cfg.Later(func() { s.finished(j, err) })
	}()
}

// Stop cancels the resync.
func (s *Syncer) Stop() {
	if s.job != nil {
		s.job.cancel()
		<-s.job.done
		s.job = nil
		s.releaseSlot()
	}
}

// Running reports whether a resync is running.
func (s *Syncer) Running() bool { return s.job != nil }

// Held reports whether a resync has failed and waits for its next attempt. It can be called from any goroutine.
func (s *Syncer) Held() bool { return s.retryPending.Load() }

// Facts sets the facts about resyncs.
func (s *Syncer) Facts(to *plan.Facts) {
	if s.job != nil {
		to.Syncing, to.SyncStalled = s.job.peer, s.job.stalled.Load()
	}
}

// watch marks a resync as stalled while it makes no progress. It need not cancel the resync, because requests have
// their own deadlines.
func (s *Syncer) watch(ctx context.Context, j *job, eng *device.Engine) {
	limit := replica.StallRetries * s.cfg.RetryMax
	tick := time.NewTicker(max(limit/8, time.Millisecond))
	defer tick.Stop()
	done := func() int64 { c := eng.Status().Counters; return c.SyncSame + c.SyncDifferent + j.arrived.Load() }
	last, since := done(), time.Now()
	for wait.For(ctx, tick.C) == nil {
		if now := done(); now != last {
			last, since = now, time.Now()
		}
		if stalled := time.Since(since) >= limit; j.stalled.Swap(stalled) != stalled {
			s.r.Wake()
		}
	}
}

// finished evaluates how a resync has ended. After Stop there is nothing left to do.
func (s *Syncer) finished(j *job, err error) {
	if s.job != j {
		return // stopped meanwhile
	}
	s.job = nil
	switch {
	case err == nil:
		s.retry.OK()
	case errors.Is(err, context.Canceled) && !errors.Is(err, symlinktree.ErrStale):
	default: // also if the cursor was changed: the next resync uses the present links
		s.log.Warn("full sync interrupted", logkey.Peer, j.peer, logkey.Err, err)
		s.retryPending.Store(true)
		s.retry.Fail(err.Error(), func() { s.retryPending.Store(false); s.r.Wake() })
	}
	s.releaseSlot()
}

// releaseSlot lets the next resync of this node run. It first publishes the end of this one, so that other members
// never see more resyncs than the limit.
func (s *Syncer) releaseSlot() {
	if s.r.Member() {
		s.own.running.Put(false)
	}
	if s.slots.release(s.res) {
		s.cfg.Next()
	}
}

// progress publishes the progress of a resync.
type progress struct {
	s    *Syncer
	from *peer
	at   device.SyncProgress

	// saveCursor publishes how much is copied. It fails if another program or node has changed the link since, for
	// example because the disk was replaced.
	saveCursor func(to int64) error
}

// VerifyUnit is the unit of the link verifystatus, in bytes.
const VerifyUnit = 4096

func (p *progress) publishCompared() error {
	return p.s.own.compared.Set(symlinktree.VerifyStatus{Same: p.at.Same / VerifyUnit, Different: p.at.Different / VerifyUnit})
}

func (p *progress) publish() error {
	if err := p.s.publishCopied(p.from.name, p.at.End); err != nil {
		return err
	}
	return errors.Join(p.saveCursor(p.at.Done), p.publishCompared())
}

// run copies what differs. The cursor survives restarts. It is reset to 0 if the history of the source does not
// contain, or no longer contains, what was copied so far.
func (s *Syncer) run(ctx context.Context, j *job, from *peer, restart bool) error {
	src, now, err := s.newSource(from, &j.arrived).open(ctx)
	if err != nil {
		return err
	}
	p, err := s.prepare(ctx, from, now, restart)
	if err != nil {
		return err
	}
	in, eng := s.r.MemberState(), s.r.Engine()
	if l := eng.Layout(); !l.IsPlain() {
		in.Size = min(in.Size, l.FirstWithout(eng.DiskSizes()))
	}
	only, err := s.regionsToCompare(ctx, from, now)
	if err != nil {
		return err
	}
	if only != nil {
		s.cfg.Expect(only.Bytes())
		s.log.Info("incremental sync starts: only what can differ is compared",
			logkey.Peer, from.name, "from", in.Synced, "size", in.Size, "bytes", only.Bytes())
	} else {
		s.cfg.Expect(in.Size)
		s.log.Info("full sync starts", logkey.Peer, from.name, "from", in.Synced, "size", in.Size)
	}
	if only == nil && in.Synced == 0 {
		if err := s.cfg.ForgetDoubts(); err != nil {
			return err
		}
	}
	p.at.Done = in.Synced
	last := time.Now()
	end, err := eng.FullSync(ctx, src, only, in.Synced, in.Size, func(done device.SyncProgress) {
		p.at = done
		if time.Since(last) < s.cfg.Publish || done.Done >= in.Size {
			return // complete publishes the last step together with the sync end
		}
		last = time.Now()
		switch err := p.publish(); {
		case errors.Is(err, symlinktree.ErrStale):
			s.log.Info("the resync restarts, because its cursor was changed", logkey.Err, err)
			j.cancel()
		case err != nil:
			s.log.Error("cannot publish the progress of the resync", logkey.Err, err)
		}
	})
	if err != nil {
		// What was copied so far stays valid.
		if p.at.Done < in.Size {
			err = errors.Join(err, p.publish())
		}
		return err
	}
	s.cfg.Expect(0)
	s.log.Info("full sync done", logkey.Peer, from.name, "consistent-at", end.String())
	return s.complete(ctx, p, end, in.Size)
}

// prepare sets the links to the start of the resync. now is the end of the source's log.
func (s *Syncer) prepare(ctx context.Context, from *peer, now logfile.Position, restart bool) (_ *progress, err error) {
	if !restart {
		if restart, err = s.sourceDiverged(ctx, from.name, now); err != nil {
			return nil, err
		}
	}
	usable, err := s.publishConsistentSize()
	if err != nil {
		return nil, err
	}
	if restart {
		if err := s.reviseMap(ctx, from.name, now); err != nil {
			return nil, err
		}
		// The cursor must be durable before the new source is published. Otherwise data of the old source would count
		// as copied from the new one.
		if err := errors.Join(s.own.cursor.Set(usable), s.r.Sync()); err != nil {
			return nil, err
		}
	}
	// The sync end of an older resync does not apply to this one. Delete it last: until then it describes what is
	// copied.
	if err := s.publishCopied(from.name, now); err != nil {
		return nil, err
	}
	if err := s.own.end.Delete(); err != nil {
		return nil, err
	}
	// Read the cursor before the rest of the links: a later change of it has to cancel this resync.
	return &progress{s: s, from: from, saveCursor: s.own.cursor.Claim()}, nil
}

// complete publishes that everything is copied. The sync end comes first: without it a finished resync would count as
// consistent too early.
func (s *Syncer) complete(ctx context.Context, p *progress, end logfile.Position, size int64) error {
	if err := errors.Join(s.publishSyncEnd(ctx, end), p.publishCompared()); err != nil {
		return err
	}
	if err := s.r.Sync(); err != nil {
		return err
	}
	if err := s.ForgetMap(); err != nil {
		return err // otherwise the next resync, after the device has grown, would leave out too much
	}
	if err := p.saveCursor(size); err != nil {
		return err
	}
	if err := s.r.Sync(); err != nil {
		return err // otherwise a power cut makes the replica unusable until its source is back
	}
	return s.own.source.Delete()
}
