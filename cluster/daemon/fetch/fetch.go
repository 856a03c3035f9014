// Package fetch is the receiving side of log shipping: it copies the logs of other nodes. It decides when to switch to
// another source and how much of a copy is valid, and it reports the progress to the node that writes the log.
package fetch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/space"
	"mars/cluster/model/trust"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/storage/logtail"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

// Config connects a Fetcher with its node and with the run goroutine of its resource.
type Config struct {
	RetryMin, RetryMax time.Duration // pauses after failures
	Scan               time.Duration // interval at which reports are repeated

	Peer  func(name string) *transport.Peer       // nil if unknown
	Alive func() map[string]bool                  // reachable peers
	Back  func(peer string, since time.Time) bool // the peer was unreachable at that time and is reachable again
	Room  func(bytes, level int) error            // returns ErrSpace if the bytes would exceed that level of the file system
	Later func(func())                            // calls a function in the run goroutine
	Cut   func(log logfile.Name, at int64)        // truncates a damaged copy there

	Watcher watcher // nil: none
}

// watcher learns how far the copies are valid, while it is active. Its methods do not block.
type watcher interface {
	Active() bool
	Stored(logfile.Position)
	// Arriving tells of bytes in an incomplete frame.
	Arriving(logfile.Position)
	// Completed tells that a log has arrived, before its last sync.
	Completed(logfile.Name)
}

// Fetcher copies the logs of one resource, one at a time. Its methods are for the run goroutine of the resource, unless
// they say otherwise.
type Fetcher struct {
	*Copies                                  // with the replica
	otherLog replica.OwnedLink[logfile.Name] // the only link that a fetcher writes
	dir      string                          // of the logs
	cfg      Config
	ctx      context.Context

	job              *job
	completed        completedLog
	missingAtPrimary logfile.Position // end of a needed log of which the primary has no more data
	failure          string           // see plan.Facts.FetchError
	timedOut         bool             // see plan.Facts.FetchTimedOut
	unanswered       int              // subscriptions since the last data that have stalled before their first reply
	sources          *sources
	refetches        refetches
	replayed         replayedCopies

	reportsOn atomic.Bool // the primary waits for reports (sync-mode)
	durably   atomic.Bool // reports cover only what is durable here (sync-durable)
	bytes     atomic.Int64
	peer      atomic.Pointer[string]
}

// job is a running log subscription.
type job struct {
	fetch          plan.FetchFact
	cancel         context.CancelCauseFunc
	done           chan struct{}
	pos            atomic.Int64 // length of the copy
	received       atomic.Int64 // end of the received data; beyond pos while that is written in the background
	lastData       atomic.Int64 // time of the last data, in nanoseconds since started
	storing        atomic.Bool  // received data is being written
	delivers       atomic.Bool  // the source has sent data, or has no more; initially true unless its last subscription failed
	stalled        atomic.Bool
	answered       atomic.Bool   // the source has replied to the request
	followsDurable atomic.Bool   // the copies of the earlier logs are known to be durable
	progress       chan struct{} // signals new data, or that the writer of the log wants a report now
	recheck        chan struct{} // signals that the worker has read the links
	started        time.Time
	start          int64 // offset at which the subscription started; written by copyLog, later read by the method finished
	validEnd       int64 // after errOtherLog: end of the valid records of the copy; accessed like the previous field
}

// ErrSpace stops a fetch because space is low.
var ErrSpace = errors.New("the file system of the logs is filling up")

// ErrStalled stops a fetch because there is a better source.
var ErrStalled = errors.New("the source has sent nothing, and another member has more of the log")

var errLimit = errors.New("the branch that this node follows leaves the log here")

// maxDoublings is how often the timeout for a source doubles. It grows because setting up a connection can take longer
// than the first timeout.
const maxDoublings = 3

// Start subscribes to a log.
func (f *Fetcher) Start(what plan.FetchFact) {
	client := f.cfg.Peer(what.Peer)
	chain, _ := f.r.Storage()
	if client == nil || chain == nil {
		return
	}
	if f.completed.applies(what.Log, chain) && f.r.History().Length(what.Log) <= f.completed.at {
		return
	}
	ctx, cancel := context.WithCancelCause(f.ctx)
	j := &job{fetch: what, cancel: cancel, done: make(chan struct{}), progress: make(chan struct{}, 1),
		recheck: make(chan struct{}, 1), started: time.Now()}
	j.delivers.Store(f.sources.of(what.Peer).backoff == nil)
	f.job = j
	f.peer.Store(&what.Peer)
	limit := replica.StallRetries * f.cfg.RetryMax << min(f.unanswered, maxDoublings)
	go func() {
		var watch sync.WaitGroup
		watch.Go(func() { f.watch(ctx, j, limit) })
		watch.Go(func() { f.reportProgress(ctx, j) })
		err := f.copyLog(f.observeArrivals(ctx, what.Log), client, chain, j)
		if err == nil {
			f.reportEnd(ctx, j)
		}
		cancel(nil)
		watch.Wait()
		close(j.done)
		f.cfg.Later(func() { f.finished(j, err) })
	}()
}

// Stop ends the subscription. When it returns, all received data is in the file.
func (f *Fetcher) Stop() {
	if f.job != nil {
		f.job.cancel(context.Canceled)
		<-f.job.done
		f.clearJob()
	}
}

// clearJob removes the current job and records what its source has sent.
func (f *Fetcher) clearJob() {
	f.sources.recordSupply(f.job.fetch.Log, f.job.fetch.Peer, f.job.start, f.job.pos.Load())
	f.job = nil
	f.peer.Store(nil)
}

// finished evaluates how a subscription has ended, also after Stop.
func (f *Fetcher) finished(j *job, err error) {
	if f.job == j {
		f.clearJob()
	}
	log, peer := j.fetch.Log, j.fetch.Peer
	if err == nil && j.pos.Load() == j.start {
		f.completed = completedLog{log, j.start, time.Now().Add(f.cfg.RetryMax)}
		time.AfterFunc(f.cfg.RetryMax, f.r.Wake)
	}
	if j.pos.Load() > j.start {
		f.unanswered = 0
	} else if errors.Is(err, ErrStalled) && !j.answered.Load() {
		f.unanswered++
	}
	long := time.Since(j.started) > f.cfg.RetryMax
	if j.pos.Load() > j.start || (j.answered.Load() && long) {
		f.sources.succeeded(peer)
	}
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, errLimit) || errors.Is(err, ErrSpace) {
		return
	}
	f.log.Warn("fetch interrupted", logkey.Log, log.String(), logkey.Peer, peer, logkey.Err, err)
	f.failure = f.describeFailure(j.fetch, err)
	f.timedOut = errors.Is(err, syscall.ETIMEDOUT)
	lacksLog := false
	switch {
	case errors.Is(err, errOtherLog):
		f.handleMismatch(j)
	case errors.Is(err, ErrStalled), errors.Is(err, errIdentity) && peer != log.Host:
		f.sources.distrust(peer, 0)
	case long && !j.answered.Load():
		f.sources.distrust(peer, time.Since(j.started)) // otherwise it would be asked again after one failure of the others
	case errors.Is(err, fs.ErrNotExist):
		lacksLog = true
		if peer == f.r.MemberState().Primary {
			f.missingAtPrimary = logfile.Position{Log: log, Offset: j.pos.Load()}
		}
	}
	f.sources.fail(peer, err.Error(), lacksLog)
}

// describeFailure returns the text for the error of a subscription.
func (f *Fetcher) describeFailure(what plan.FetchFact, err error) string {
	text := fmt.Sprintf("fetch of %s from %s fails: %v", what.Log, what.Peer, rootCause(err))
	remote, isRemote := errors.AsType[*transport.RemoteError](err)
	if !isRemote || !errors.Is(remote, syscall.EIO) {
		return text
	}
	return fmt.Sprintf("%s. Check the disk of the logs on %s. If it has a bad sector and no other member has this log, "+
		"run marsadm log-rotate %s on the primary, and then marsadm invalidate %s on %s", text, what.Peer, f.res, f.res, f.node)
}

// rootCause returns the innermost error. Outer ones contain port numbers, which change with each attempt.
func rootCause(err error) error {
	for {
		inner := errors.Unwrap(err)
		if inner == nil {
			return err
		}
		err = inner
	}
}

// Facts sets the facts about fetching.
func (f *Fetcher) Facts(to *plan.Facts) {
	to.Avoid, to.Distrust = f.sources.state(f.cfg.Back)
	if f.job != nil {
		what := f.job.fetch
		to.Fetch, to.FetchStalled = &what, f.job.stalled.Load()
		if f.job.delivers.Load() {
			f.failure = ""
		}
	}
	to.FetchError, to.FetchTimedOut = f.failure, f.timedOut
}

// Looked tells the running subscription that the worker has read the links again, so that it checks whether another
// member has more of the log.
func (f *Fetcher) Looked() {
	if f.job != nil {
		wait.TrySend(f.job.recheck)
	}
}

// Running reports whether there is a subscription.
func (f *Fetcher) Running() bool { return f.job != nil }

// Works reports whether there is a subscription whose source sends data, or has no more.
func (f *Fetcher) Works() bool { return f.job != nil && f.job.delivers.Load() }

// Peer returns the source of the subscription; empty if there is none. It can be called from any goroutine.
func (f *Fetcher) Peer() string {
	if p := f.peer.Load(); p != nil {
		return *p
	}
	return ""
}

// Bytes returns how much was fetched since the start. It can be called from any goroutine.
func (f *Fetcher) Bytes() int64 { return f.bytes.Load() }

// Missing returns where a needed log ends if the primary has no more of it, and no other member sends more either.
// Otherwise it returns zero.
func (f *Fetcher) Missing() logfile.Position {
	if f.Works() {
		return logfile.Position{}
	}
	return f.missingAtPrimary
}

// completedLog is a log that was copied completely, and that its source has finished. The Fetcher does not request it
// again before the time until, unless a member has more of it.
type completedLog struct {
	log   logfile.Name
	at    int64
	until time.Time
}

func (e *completedLog) applies(log logfile.Name, chain *logfile.Chain) bool {
	if e.log != log || !time.Now().Before(e.until) {
		return false
	}
	size, err := chain.Size(log)
	return err == nil && size == e.at
}

// watch cancels a subscription that receives nothing although another reachable member has more of the log. If no other
// member can help, watch marks the subscription as stalled. If no member has more, it waits until the links change. The
// transport notices an unreachable source much earlier.
func (f *Fetcher) watch(ctx context.Context, j *job, limit time.Duration) {
	for behind := true; ; {
		if !behind {
			if wait.For(ctx, j.recheck) != nil {
				return
			}
		}
		if wait.Sleep(ctx, max(limit/8, time.Millisecond)) != nil {
			return
		}
		behind = f.checkProgress(j, limit)
	}
}

// checkProgress checks a subscription once. again is false if the next check can wait until the links change.
func (f *Fetcher) checkProgress(j *job, limit time.Duration) (again bool) {
	storing := j.storing.Load() || j.received.Load() > j.pos.Load()
	quiet := time.Since(j.started)-time.Duration(j.lastData.Load()) >= limit && !storing
	if !quiet {
		j.stalled.Store(false)
		return true
	}
	pos, alive := j.pos.Load(), f.cfg.Alive()
	if j.fetch.Limit >= 0 && pos >= j.fetch.Limit {
		return false
	}
	h := f.r.History()
	for host, v := range h.Links(j.fetch.Log) {
		otherHasMore := v.Pos > pos && host != j.fetch.Peer && alive[host]
		if otherHasMore && h.SameBefore(host, j.fetch.Log) && trust.MaySupply(f.r.Links(), f.res, host) {
			j.cancel(fmt.Errorf("%w for %v", ErrStalled, limit))
			return false
		}
	}
	stalled := h.Length(j.fetch.Log) > pos
	if j.stalled.Swap(stalled) != stalled {
		f.r.Wake()
	}
	return stalled
}

// Needs reports whether the copy of a log has to exist, because the running subscription has written to it.
func (f *Fetcher) Needs(log logfile.Name) bool {
	return f.job != nil && f.job.fetch.Log == log && f.job.pos.Load() > 0
}

// Current returns the log of the subscription; zero if there is none.
func (f *Fetcher) Current() (log logfile.Name) {
	if f.job != nil {
		log = f.job.fetch.Log
	}
	return log
}

// Recheck handles a copy that is missing or shorter than expected, because another program has changed it. A
// subscription of that log ends, so that a new one starts at the present end.
func (f *Fetcher) Recheck(chain *logfile.Chain, name logfile.Name) (changed bool) {
	changed, err := chain.Recheck(name)
	if f.Needs(name) && err == nil {
		// The chain may have noticed the change earlier.
		_, serr := chain.Size(name)
		changed = changed || errors.Is(serr, fs.ErrNotExist)
	}
	switch {
	case err != nil:
		f.log.Error("cannot check a copy of a logfile", logkey.Log, name.String(), logkey.Err, err)
	case changed:
		f.log.Warn("a copy of a logfile has been cut, replaced or removed; what is missing is fetched again", logkey.Log, name.String())
		if f.Current() == name {
			f.Stop()
		}
		f.r.Wake()
	}
	return changed
}

// copyLog appends the data from the peer to the local copy until the log is complete, the history leaves it, or the
// connection ends. Other goroutines write large pieces and call fdatasync; the next frames arrive meanwhile.
func (f *Fetcher) copyLog(ctx context.Context, client *transport.Peer, chain *logfile.Chain, j *job) (err error) {
	log := j.fetch.Log
	off, err := chain.Size(log)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	j.start = off
	j.pos.Store(off)
	existing := &overlap{chain: chain, log: log, have: off}
	syncer := newSyncer(syncerConfig{chain: chain, log: log, awaited: f.durably.Load, synced: func() { f.noteSynced(j) }, fail: j.cancel})
	defer func() { err = errors.Join(err, syncer.close()) }()
	intake := f.newIntake(chain, j, syncer)
	ctx = transport.WithPlacer(ctx, intake.Place)
	store := f.store(chain, j, existing, intake)
	err = client.Log(ctx, string(f.res), log.String(), existing.startAt(off), store)
	if published, _ := f.r.History().Holds(j.fetch.Peer, log); errors.Is(err, transport.ErrBeyond) && published > 0 && published < off {
		// The source has less than this node. Compare the common part to find out whether it is the same log.
		err = client.Log(ctx, string(f.res), log.String(), existing.startAt(published), store)
	}
	if failure := intake.Close(); failure != nil {
		return failure
	}
	if errors.Is(err, errOtherLog) {
		j.validEnd = f.validUpTo(ctx, chain, log, off)
	}
	if err == nil {
		f.noteCompleted(log)
	}
	return err
}

// store returns the function that receives the pieces of a log.
func (f *Fetcher) store(chain *logfile.Chain, j *job, existing *overlap, intake *logtail.Intake) func(int64, []byte, int64, bool) error {
	stop, limit := space.LevelFetch, j.fetch.Limit
	if schema.Primary.Of(f.res).Get(f.r.Links()) == f.node {
		stop = space.LevelEmergency // it has to catch up before it can become primary
	}
	return func(off int64, data []byte, durable int64, _ bool) error {
		j.answered.Store(true)
		j.storing.Store(true)
		defer j.storing.Store(false)
		if len(data) > 0 {
			j.lastData.Store(int64(time.Since(j.started)))
		}
		off, data, err := existing.skipKnown(off, data)
		if err != nil {
			return err
		}
		if err := f.checkIdentity(chain, j.fetch.Log, off, data); err != nil {
			return err
		}
		limited := limit >= 0 && off+int64(len(data)) >= limit
		if limited {
			data = data[:max(0, limit-off)]
		}
		if len(data) > 0 || off == 0 {
			if err := f.cfg.Room(len(data), stop); err != nil {
				return err
			}
			if err := intake.Add(off, data); err != nil {
				return fmt.Errorf("append to %s at %d: %w", j.fetch.Log, off, err)
			}
			j.received.Store(off + int64(len(data)))
		}
		if (len(data) > 0 || durable <= off) && !j.delivers.Swap(true) {
			f.r.Wake()
		}
		if limited {
			return errLimit
		}
		return nil
	}
}
