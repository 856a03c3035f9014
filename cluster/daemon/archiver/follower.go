package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/model/history"
	"mars/device"
	"mars/internal/format/wording"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// follower is the goroutine that writes the continuous archive, by following the retained log.
//
// The archive is a chain of states. Log objects lead from one state to the next, and some states also have an image,
// so that a restore need not replay everything. The embedded writer remembers where the chain stands: Tip is its newest
// state, Cursor the place of that state in the recovery window, Step the last complete image, and Pending the image
// that is being uploaded. Each call of step does a small part of one of three stages:
//
//  1. Following. advance stores the writes after Cursor as a log object, and moves Tip. This is the usual stage.
//  2. Imaging. When an image is due, beginAt anchors a base snapshot, and makes it Pending. storePart uploads it piece
//     by piece, in turns with the log objects, so that a large image does not delay new writes.
//  3. Bridging. The retained log can have a gap: the archive is new, or a resync, a resize or a rollback came between.
//     No log object can cross it. So bridge begins an image after the gap, and Pending.Gap stops stage 1 until that
//     image is complete.
//
// bridge takes the first base snapshot after the gap, which keeps the gap short; a new archive takes the newest. It
// skips those that the chain has passed already, and those that are not fit for an image. A base snapshot does not
// record its volumes, so its image gets the present layout. If a volume was removed since the snapshot, that image
// would silently lack it. So bridge notes in removed and doubtful which snapshots existed when it learned of a removal,
// and does not use them to cross it.
type follower struct {
	cancel   context.CancelFunc
	done     chan struct{}
	wake     chan struct{}
	demand   atomic.Pointer[demand] // of the last archive wait
	progress atomic.Pointer[followerState]

	// These belong to the goroutine.
	*writer
	started   time.Time
	listed    bool      // list has succeeded, and nothing was deleted since
	collected time.Time // when the retained log was last read to its end
	complete  time.Time // the archive has each write up to then
	served    *demand
	tried     uint64 // the base snapshot of the last image, which is not tried again
	removed   int64  // bytes of removed volumes, when bridge has last looked
	doubtful  uint64 // the base snapshots up to this one can be older than the last of these removals
	problem   error
	pruneErr  error

	baseChecked   time.Time        // when checkBase has last asked the target
	baseCheckedAt logfile.Position // the end of the log then

	hasFirstTurn bool // of Config.FirstImages
}

// demand asks for all writes that the timeline has.
type demand struct {
	number int64     // a later demand includes the earlier ones
	until  time.Time // the timeline had each write up to then; zero: that is not known
}

// followerState is what other goroutines see of a follower.
type followerState struct {
	served *demand // the last one that is fulfilled
	tip    state
	text   string

	current  logfile.Position // the archive is published as current at this position; zero: it is not current
	hindered bool             // a failure, or the image after a gap, comes before the next writes
	room     roomDemand       // zero unless it is a second archive
}

// noticeWrites wakes the follower if the archive is published as current but lacks new writes.
func (f *follower) noticeWrites(eng *device.Engine) {
	if at := f.progress.Load().current; !at.Log.IsZero() && at != eng.Status().IngestEnd {
		wait.TrySend(f.wake)
	}
}

// follow starts the follower. orders is held.
func (a *Archiver) follow(t target) {
	ctx, cancel := context.WithCancel(a.ctx)
	f := &follower{cancel: cancel, done: make(chan struct{}), wake: make(chan struct{}, 1), writer: &writer{Archiver: a, target: t}}
	f.show()
	a.continuous.Store(f)
	a.wg.Go(func() { f.run(ctx) })
}

// unfollow ends the follower, if one runs. orders is held.
func (a *Archiver) unfollow() {
	if f := a.continuous.Swap(nil); f != nil {
		f.cancel()
		<-f.done
	}
}

// maxRetry is the longest pause after a failure.
const maxRetry = 30 * time.Second

func (f *follower) run(ctx context.Context) {
	f.started = time.Now()
	defer close(f.done)
	defer f.releaseFirstImage()
	retry := wait.Backoff{Min: f.cfg.Poll}
	for f.Withdrawal == "" {
		more, err := f.step(ctx)
		if ctx.Err() != nil || f.withdrawIfDue(ctx, err) {
			break
		}
		if err != nil || f.Pending.ID == "" {
			f.releaseFirstImage()
		}
		if err != nil && f.problem == nil {
			f.r.Log.Warn("the archive waits", logkey.Err, err)
		}
		pause := min(f.interval()-time.Since(f.collected), idlePolls*f.cfg.Poll, baseCheckInterval)
		f.problem = err
		switch {
		case err != nil:
			retry.Max = min(maxRetry, max(f.Interval, f.cfg.Poll))
			pause = retry.Next()
		case more:
			pause = 0
			retry.Reset()
		}
		f.show()
		limited, cancel := context.WithTimeout(ctx, pause)
		_ = wait.For(limited, f.wake) // the next step notices the cancellation
		cancel()
	}
	if f.store != nil {
		f.store.Close()
	}
}

// interval returns the time between two uploads. Writes wait for their upload in the recovery window, so none may
// expire during that time.
func (f *follower) interval() time.Duration {
	return min(f.Interval, cmp.Or(f.timeline().Policy.Keep/2, f.Interval))
}

// idlePolls is the longest time between two updates of the status, in multiples of Config.Poll.
const idlePolls = 5

// step stores the objects that are due, and reports whether further ones are.
func (f *follower) step(ctx context.Context) (more bool, err error) {
	if err := f.connect(ctx); err != nil {
		return false, err
	}
	if err := f.checkBase(ctx); err != nil {
		return false, err
	}
	if err := f.queueFirstImage(ctx); err != nil {
		return false, err
	}
	if f.dueWithdrawal(ctx, nil) != "" {
		return false, nil
	}
	d := f.demand.Load()
	if f.Pending.Gap == "" && (d != f.served || time.Since(f.collected) >= f.interval()) {
		if more, err = f.advance(ctx, d); err != nil {
			_ = f.maintain(ctx, err) // a full target needs its pruning; the step reports its own error
			return false, err
		}
	}
	if f.Pending.ID != "" {
		more = true
		err = f.storePart(ctx)
	}
	maintainErr := f.maintain(ctx, err)
	return more, cmp.Or(err, maintainErr)
}

// openStore gives the follower a new writer.
func (f *follower) openStore() error {
	access, err := f.accessOf(f.target)
	if err != nil {
		return err
	}
	w, err := f.newWriter(f.target, access)
	if err == nil {
		f.writer = w
	}
	return err
}

// connect opens and lists the target, unless that has been done.
func (f *follower) connect(ctx context.Context) error {
	if f.store == nil {
		if err := f.openStore(); err != nil {
			return err
		}
	}
	// A target that refuses uploads is listed once, when it accepts them again. One that only throttles needs no
	// listing.
	refused := store.IsRefusal(f.problem)
	throttled := refused && store.IsTemporary(f.problem)
	f.failed = (f.failed && !throttled) || errors.Is(f.problem, store.ErrNoArchive)
	if f.listed && (!f.failed || refused) {
		return nil
	}
	_, err := f.list(ctx)
	f.listed = err == nil
	f.failed = false
	return err
}

// advance stores one log object, and begins an image if one is due.
func (f *follower) advance(ctx context.Context, d *demand) (more bool, err error) {
	began := time.Now()
	c, err := f.storeWrites(ctx)
	switch {
	case err != nil:
		return false, err
	case c.windowHole != "" && f.Pending.ID == "":
		return true, f.bridge(ctx, c.windowHole)
	case c.atPoint != nil:
		return true, f.beginAt(ctx, *c.atPoint, image{})
	case !c.atEnd:
		return true, nil
	}
	f.collected = began
	if d != f.served {
		if _, err := f.list(ctx); err != nil || f.Tip.ID == "" {
			return true, err
		}
		idleErr := f.storeIdleTime(ctx, d.until)
		factsErr := f.storeFacts(ctx, false)
		if err := cmp.Or(idleErr, factsErr); err != nil {
			return false, err
		}
		f.served = d
	}
	return false, nil
}

// storeWrites stores the next writes of the retained log, if it has any.
func (f *follower) storeWrites(ctx context.Context) (*collector, error) {
	f.show() // the upload can hang
	if err := f.cfg.Turns.take(ctx); err != nil {
		return nil, err
	}
	defer f.cfg.Turns.release()
	c := f.newCollector(ctx)
	dirErr := snapshot.MissingDir(f.cfg.Store)
	collectErr := c.collect(ctx, func() bool { return f.imageDue(c) })
	err := cmp.Or(dirErr, collectErr)
	switch {
	case err != nil || c.cursor == f.Cursor:
		return c, err
	case c.builder.Empty():
		f.Cursor = c.cursor
		return c, f.save()
	}
	return c, f.storeLog(ctx, c.builder, c.state, c.cursor)
}

// imageDue reports whether the state that a collector has reached gets an image.
func (f *follower) imageDue(c *collector) bool {
	written := f.LogBytes > 0 || !c.builder.Empty()
	logsLarge := f.LogBytes+c.builder.Bytes() >= stepBytes
	stepDue := written && f.older(f.Step.Taken, min(stepInterval, f.Policy.Keep))
	dayDue := f.older(f.Day.Taken, day) && (written || f.Step.ID != f.Day.ID)
	if !logsLarge && !stepDue && !dayDue {
		return false
	}
	untried := c.state.ID != f.Step.ID && c.cursor.Point != f.tried
	return f.Pending.ID == "" && untried && f.checkSource(c.state) == nil
}

// storeIdleTime stores that the tip was still the content of the device at a time.
func (f *follower) storeIdleTime(ctx context.Context, until time.Time) error {
	next := f.Tip
	next.Time = until.Truncate(time.Microsecond)
	if next.ID == "" || f.Pending.Gap != "" || !next.Time.After(f.Tip.Time) {
		return nil
	}
	return f.storeLog(ctx, archive.NewBuilder(f.key), next, f.Cursor)
}

// beginAt begins the image of a base snapshot.
func (f *follower) beginAt(ctx context.Context, p timeline.Point, next image) error {
	if _, err := f.list(ctx); err != nil || (next.Gap == "" && f.Tip.ID == "") {
		return err
	}
	// Each image gets a new state, so that it cannot mistake the parts of an abandoned image for its own.
	if next.Gap != "" {
		next.ID = f.newID()
	} else {
		if err := f.storeLog(ctx, archive.NewBuilder(f.key), f.Tip, f.Cursor); err != nil {
			return err
		}
		next.state = f.Tip
	}
	f.tried = p.ID
	if _, err := snapshot.Anchor(f.cfg.Store, f.anchorName(next.ID), p); err != nil {
		return fmt.Errorf("take a base snapshot for an image: %w", err)
	}
	next.Cursor = startOf(p)
	f.LogBytes = 0
	_, err := f.begin(next)
	return err
}

// usualWindowHoles are the gaps that lose no write that the administrator expects in the archive.
var usualWindowHoles = []string{windowHoleFirst, timeline.HoleRewind.String(), timeline.HoleResize.String(), timeline.HoleFullSync.String()}

// bridge begins an image at the first usable base snapshot after a gap. A new archive begins at the newest base
// snapshot.
func (f *follower) bridge(ctx context.Context, gap string) error {
	line := f.queue(ctx)
	eng, err := f.cfg.PITR.ConsistentEngine()
	switch {
	case line.Policy.Keep == 0:
		return fmt.Errorf("%s has no retention: marsadm set-retention %s 1h", f.r.Node, f.r.Res)
	case err != nil:
		return err
	case f.Cursor == cursor{}:
		gap = cmp.Or(f.Gap, windowHoleFirst)
		line.Points = line.Points[max(0, len(line.Points)-1):]
	}
	layout := eng.Layout()
	stateOf := func(at logfile.Position, size int64) state { return state{At: at, Layout: layout.Pad(size).Cut(size)} }
	if points := f.timeline().Points; removedBytes(layout) != f.removed && len(points) > 0 {
		f.removed, f.doubtful = removedBytes(layout), points[len(points)-1].ID
	}
	for _, p := range line.Points {
		s := stateOf(p.At, p.Size)
		passed := p.ID <= f.Cursor.Point || p.ID < snapshot.DeltaOf(f.anchor(f.Step.ID))
		if passed || len(p.Log) == 0 || f.checkSource(s) != nil {
			continue
		}
		if p.ID <= f.doubtful && removedBytes(s.Layout) > removedBytes(f.Tip.Layout) {
			continue // its image could lack a volume
		}
		s.Time = p.Time.Truncate(time.Microsecond)
		if p.Length() == 0 {
			s.Time = f.timeOf(p.At, p.Time) // a member that lags has taken the base snapshot later
		}
		f.Gap = gap
		if slices.Contains(usualWindowHoles, gap) {
			f.Gap = ""
		}
		return f.beginAt(ctx, p, image{state: s, Gap: gap})
	}
	if err := f.checkSource(stateOf(eng.Status().Applied, eng.Size())); err != nil {
		return err
	}
	if !line.Growing() {
		return f.awaitWindow(ctx, cmp.Or(line.Loss.Detail, gap))
	}
	err = f.cfg.PITR.TakePoint(ctx)
	sleepErr := wait.Sleep(ctx, f.cfg.Poll/10)
	return cmp.Or(err, sleepErr)
}

// firstWindowTimeout is how long a new archive waits for the recovery window that begins with it, before that is a problem.
const firstWindowTimeout = time.Minute

// awaitWindow pauses while the first recovery window is about to begin. Otherwise it returns why the window does not grow.
func (f *follower) awaitWindow(ctx context.Context, why string) error {
	switch {
	case why != windowHoleFirst:
		return fmt.Errorf("the recovery window on %s is interrupted: %s", f.r.Node, why)
	case time.Since(f.started) > firstWindowTimeout:
		return fmt.Errorf("%s has no recovery window yet", f.r.Node)
	}
	return wait.Sleep(ctx, f.cfg.Poll)
}

// timeOf returns a time up to taken at which the device had the content of a position.
func (a *Archiver) timeOf(at logfile.Position, taken time.Time) time.Time {
	if eng := a.r.Engine(); eng == nil || eng.Status().Mode != device.Logging {
		if until := a.cfg.PITR.CompleteUntil(at); !until.IsZero() && until.Before(taken) {
			taken = until
		}
	}
	return taken.Truncate(time.Microsecond)
}

// currentWithin is how old the last news of the primary may be for an archive that counts as current.
const currentWithin = 15 * time.Second

// checkCurrent updates complete, and reports whether the archive has all writes of the resource.
func (f *follower) checkCurrent() bool {
	eng := f.r.Engine()
	now := f.cfg.Now()
	if f.Tip.ID == "" {
		f.complete = time.Time{}
	}
	f.complete = timeline.Later(f.complete, f.Tip.Time)
	if eng == nil || f.Tip.ID == "" || !f.timeline().Growing() {
		return false
	}
	switch st := eng.Status(); {
	case st.IngestEnd != f.Cursor.At || st.Mode == device.Bypassing:
		return false
	case st.Mode == device.Logging:
		f.complete = timeline.Later(f.complete, now)
		return true
	}
	heard := history.CompleteUntil(f.r.Links(), f.r.Res, f.r.Node)
	if eng.Status().IngestEnd == f.Cursor.At {
		f.complete = timeline.Later(f.complete, heard)
	}
	return now.Sub(heard) < currentWithin
}

func stampOf(t time.Time) symlinktree.Stamp {
	if t.IsZero() {
		return 0
	}
	return symlinktree.Stamp(t.UnixNano())
}

// show publishes the state. An idle archive keeps its link unchanged.
func (f *follower) show() {
	s := f.state()
	s.Current = f.checkCurrent()
	s.Oldest = stampOf(f.Oldest)
	s.To = stampOf(f.complete)
	s.Comparable = true
	s.LostBytes = f.Step.Lost.Bytes()
	p := &followerState{
		served:   f.served,
		tip:      f.Tip,
		text:     f.describe(),
		hindered: f.problem != nil || f.Pending.Gap != "" || f.needsFirstTurn(),
		room:     f.demandOnRoom(),
	}
	if f.Tip.ID != "" {
		s.From = stampOf(f.From)
		s.At = f.Cursor.At.String()
		if f.Tip.At != f.Cursor.At {
			s.StoredAs = f.Tip.At.String()
		}
	}
	if s.Current {
		s.To = stampOf(f.Tip.Time)
		p.current = f.Cursor.At
	}
	hasRecentGap := !f.older(timeline.Later(f.From, f.GapFound), min(day, f.Policy.Keep)) && f.Pending.Gap == ""
	if hasRecentGap || f.hasLostTip() { // the image that replaces a lost one can take hours
		s.Gap = f.Gap
	}
	if to := f.successor.Load(); to != nil {
		s.Successor = *to
	}
	if f.pruneErr != nil {
		s.Problem = "old recovery points cannot be deleted: " + f.pruneErr.Error()
	}
	if f.problem != nil {
		s.Problem, p.text = f.problem.Error(), f.problem.Error()
	}
	if errors.Is(f.problem, store.ErrFull) {
		s.Problem += "; " + fullAdvice
	}
	f.publish(f.link(), s)
	if before := f.progress.Swap(p); before != nil && before.room != p.room {
		f.r.Wake()
	}
}

// describe tells how far the pending image is.
func (w *writer) describe() string {
	if w.Pending.ID == "" {
		w.meter = wording.ProgressMeter{}
		return "marsd stores the last writes"
	}
	return w.meter.Text(w.cfg.Now(), w.parts.End(), w.Pending.Layout.Size())
}
