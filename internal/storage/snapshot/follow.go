package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/timeline"
)

// NextPoint is the Spec with which Store.Take takes a base snapshot.
var NextPoint = Spec{Name: pointPrefix}

// ErrRepeating: writeback repeats records that the recovery window has already, so a base snapshot has to wait.
var ErrRepeating = errors.New("writeback repeats a part of the log")

// Records are the records [Start, End) of a log that writeback is going to write.
type Records struct {
	Log        logrecord.Name
	Start, End int64
	Writes     bool        // some of them change the device
	Size       int64       // of the device
	File       io.ReaderAt // the log
}

// Keep copies records to the recovery window, durably. If it cannot, the timeline gets a gap. It fails only if that
// cannot be stored, or if ctx ends while it waits for space. Records can be announced again.
func (p *RecoveryWindow) Keep(ctx context.Context, r Records) error {
	defer p.s.hurry()()
	return p.s.withRoom(ctx, func() error { return p.keep(r) })
}

// keep is one attempt of Keep. change is held.
func (p *RecoveryWindow) keep(r Records) error {
	s := p.s
	p.followed = logrecord.Position{Log: r.Log, Offset: r.End}
	if err := p.checkRewindLog(r); err != nil {
		return err
	}
	point := p.growing()
	if point == nil {
		return nil
	}
	last := point.window.Log[len(point.window.Log)-1]
	has := func(seg timeline.Segment) bool { return seg.Log == r.Log && r.End <= seg.End }
	switch {
	case slices.ContainsFunc(point.window.Log, has):
		return nil
	case MissingDir(s) != nil:
		return p.interrupt(timeline.HoleNoDirectory)
	case last.Log != r.Log || r.Start > last.End:
		return p.interrupt(timeline.HoleLostLog)
	case !p.knowsSize(point, r.Size):
		return p.interrupt(timeline.HoleResize)
	case s.checkLastRoom(point.delta, r.End-last.End) != nil:
		return errNoRoom
	}
	err := p.append(point, r)
	if err == nil || point.delta == nil {
		p.publish()
		return s.storeIfStale()
	}
	p.closeSegment()
	p.lose(causeOf(err), err.Error(), s.cfg.Now().Add(p.policy.Keep))
	return p.interrupt(timeline.HoleFile)
}

// knowsSize reports whether the log of a base snapshot explains the content of a device of that size.
func (p *RecoveryWindow) knowsSize(point *Snapshot, size int64) bool {
	known, zeroed := point.window.Log[len(point.window.Log)-1].Size, p.zeroed.Load()
	return size <= known || (zeroed != nil && zeroed[0] <= known && size <= zeroed[1])
}

// append adds records to the log of the newest base snapshot.
func (p *RecoveryWindow) append(point *Snapshot, r Records) error {
	s, log := p.s, slices.Clone(point.window.Log) // timelines share the old list
	last := log[len(log)-1]
	if err := s.makeRoomFor(point.delta, r.End-last.End); err != nil || point.delta == nil {
		return err
	}
	if last.ID != 0 && r.Size > last.Size {
		last = timeline.Segment{Log: last.Log, Start: last.End, End: last.End}
		log = append(log, last)
	}
	isNew := last.ID == 0
	if err := p.openSegment(last, point.delta, r.Size); err != nil {
		return err
	}
	if s.buf == nil {
		s.buf = make([]byte, 0, batchBuffer)
	}
	if err := p.open.Append(r.File, r.End, s.buf[:cap(s.buf)]); err != nil {
		return err
	}
	if !isNew {
		log[len(log)-1], point.window.Log = p.open.Segment, log
		return nil
	}
	if err := s.cfg.FS.SyncDir(s.dir(point.delta)); err != nil {
		return err
	}
	// A member that lags has taken its base snapshot at a later time than the primary had that content.
	info := *point.info.Load()
	if first, ok := logrecord.StampAt(r.File, last.Start); ok && !first.Truncate(time.Microsecond).After(info.Time) && p.beginsRange(point) {
		info.Time = first.Add(-time.Microsecond)
		point.info.Store(&info)
	}
	log[len(log)-1], point.window.Log = p.open.Segment, log
	return s.store()
}

// beginsRange reports whether no log leads to the newest base snapshot, and none follows it yet.
func (p *RecoveryWindow) beginsRange(point *Snapshot) bool {
	return timeline.Point{Log: point.window.Log}.Length() == 0 && p.newestFollowsWindowHole()
}

// newestFollowsWindowHole reports whether no log leads to the newest base snapshot. change is held.
func (p *RecoveryWindow) newestFollowsWindowHole() bool {
	points := p.points()
	return len(points) < 2 || points[len(points)-2].window.Gap != ""
}

// openSegment makes seg the open segment. An empty one gets a file beside a delta, for a device of size bytes.
func (p *RecoveryWindow) openSegment(seg timeline.Segment, beside *delta, size int64) (err error) {
	if p.open != nil && p.open.ID == seg.ID {
		return nil
	}
	p.closeSegment()
	if seg.ID != 0 {
		p.open, err = p.files().Open(seg, os.O_RDWR)
		return err
	}
	seg.ID = p.s.newID()
	seg.Dir = beside.Dir
	seg.Size = size
	if p.open, err = p.files().Create(seg); err == nil {
		p.segmentFiles[p.files().Path(seg)] = true // stored removes it unless the catalog names it
	}
	return err
}

func (p *RecoveryWindow) closeSegment() {
	if p.open != nil {
		_ = p.open.Close() // Append has synced it
		p.open = nil
	}
}

// endsAt reports whether the log of a base snapshot ends at a position, apart from empty logs that follow.
func endsAt(point *Snapshot, at logrecord.Position) bool {
	for _, seg := range slices.Backward(point.window.Log) {
		if seg.Log == at.Log || seg.Length() > 0 {
			return seg.Log == at.Log && seg.End == at.Offset
		}
	}
	return false
}

// enterLog continues the newest base snapshot in the log that the disk is in, if that is another one. change is held.
func (p *RecoveryWindow) enterLog(log logrecord.Name) error {
	left := p.followed
	point := p.growing()
	if left.Log == log {
		return nil
	}
	p.followed = logrecord.Position{Log: log}
	if point == nil {
		return nil
	}
	switch last := point.window.Log[len(point.window.Log)-1]; {
	case last.Log == log: // a crash came before the position was published
		return nil
	case !endsAt(point, left):
		return p.interrupt(timeline.HoleLostLog)
	default:
		point.window.Log = append(slices.Clone(point.window.Log), timeline.Segment{Log: log, Size: last.Size})
		return p.s.store()
	}
}

// Interrupt leaves the following writes out of the timeline, until the next base snapshot.
func (p *RecoveryWindow) Interrupt(why timeline.Hole) error {
	defer p.s.hurry()()
	p.s.change.Lock()
	defer p.s.change.Unlock()
	return p.interrupt(why)
}

// interrupt ends the log of the newest base snapshot. The next base snapshot begins a new range. change is held.
func (p *RecoveryWindow) interrupt(why timeline.Hole) error {
	point := p.growing()
	if point == nil {
		return p.s.storeIfStale()
	}
	if MissingDir(p.s) != nil {
		why = timeline.HoleNoDirectory // openSegments still has to read the end of the log from its file
	}
	p.s.cfg.Log.Warn("the recovery window gets a gap", "cause", string(why))
	point.window.Gap = why
	return p.s.store()
}

// GrewByZeroes announces that the part [from, to) of the device has begun as zeroes, also on this disk. Other growth
// makes a gap.
func (p *RecoveryWindow) GrewByZeroes(from, to int64) { p.zeroed.Store(&[2]int64{from, to}) }

// AtPosition takes a base snapshot if one is due, and applies the limits. Only the engine calls it, as it calls
// Store.Take.
func (p *RecoveryWindow) AtPosition(at logrecord.Position, size int64) {
	s := p.s
	defer s.hurry()()
	s.change.Lock()
	defer s.change.Unlock()
	point := p.growing()
	if point == nil {
		return
	}
	p.publish() // the delta has grown
	if !p.knowsSize(point, size) {
		_ = p.interrupt(timeline.HoleResize) // after an error the catalog is stale, and Save stores it again
	} else if pointDue(*p.timeline.Load()) {
		if err := p.takePoint(at, size); err != nil && !errors.Is(err, ErrRepeating) {
			s.cfg.Log.Debug("the next base snapshot has to wait", "error", err)
		}
	}
	_ = p.expire()
}

// takePoint takes a base snapshot. change is held.
func (p *RecoveryWindow) takePoint(at logrecord.Position, size int64) error {
	s := p.s
	if p.policy.Keep == 0 || p.Rewinding() != nil { // a rollback can begin while the engine seeks a position
		return nil
	}
	if err := MissingDir(s); err != nil {
		return err
	}
	now := p.readClock()
	info := Info{At: at, Time: now, Size: size}
	if before := p.growing(); before != nil {
		end := timeline.Point{Time: before.Info().Time, Log: before.window.Log}.End()
		switch {
		case end.At == at && p.knowsSize(before, size):
			info.Time = end.Time
		case end.At == at:
			before.window.Gap = timeline.HoleResize
		default: // Keep or enterLog continues the base snapshot, or ends it
			return ErrRepeating
		}
	}
	info.Name = fmt.Sprint(pointPrefix, s.newID())
	point := s.newSnapshot(info)
	point.window = windowFields{Taken: now, Log: []timeline.Segment{{Log: at.Log, Start: at.Offset, End: at.Offset, Size: size}}}
	if err := s.take(point); err != nil {
		return fmt.Errorf("take a base snapshot: %w", err)
	}
	return nil
}

// Retract deletes the newest base snapshot if it begins a range, because the disk has turned out not to be consistent.
func (p *RecoveryWindow) Retract() error {
	p.s.change.Lock()
	defer p.s.change.Unlock()
	if point := p.growing(); point != nil && p.newestFollowsWindowHole() {
		return p.s.remove(point)
	}
	return nil
}
