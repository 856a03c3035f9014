package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"mars/internal/storage/timeline"
)

// MaxRestorePoints is how many restore points a timeline keeps: one a day for eleven years.
const MaxRestorePoints = 4096

// Limits of the recovery window.
const (
	maxPoints   = 4096 // each has an open file
	maxSegments = 64   // of a base snapshot, before the next one is due

	// The log of a base snapshot, in bytes. Opening a recovery point reads it, and indexes it in memory.
	shortLog = 4 << 20
	usualLog = 256 << 20
	longLog  = 4 << 30
)

// The causes that drop only base snapshots and restore points.
const (
	ByMaxSize Cause = "max-size"
	ByLimit   Cause = "limit"
)

// logLimit returns how many bytes of log a base snapshot gets. Space is freed one base snapshot at a time, so a short
// timeline has short logs. A very long one has long logs, so that the number of its base snapshots stays bounded.
func logLimit(t timeline.Timeline) int64 {
	var kept int64
	for _, p := range t.Points {
		kept += p.Length()
	}
	limit := min(max(min(kept/16, usualLog), kept/256, shortLog), longLog)
	return min(limit, maxSizePart(t.Policy))
}

// maxSizePart returns by how much log the recovery window may exceed its MaxSize until it is shortened.
func maxSizePart(policy timeline.Policy) int64 {
	if policy.MaxSize == 0 {
		return longLog
	}
	return max(policy.MaxSize/16, 64<<10)
}

// CycleBytes returns after how many bytes of log the disk should be at a position; 0: it does not matter.
func (p *RecoveryWindow) CycleBytes() int64 {
	if !p.On() {
		return 0
	}
	return min(usualLog, maxSizePart(p.timeline.Load().Policy))
}

// pointDue reports whether the newest base snapshot has enough log.
func pointDue(t timeline.Timeline) bool {
	newest := t.Points[len(t.Points)-1]
	return newest.Length() >= logLimit(t)*3/4 || len(newest.Log) >= maxSegments
}

// Interval returns the age at which a base snapshot with a log is followed by the next one. The recovery window expires
// in such steps. A retention of months gets longer ones, so that it needs at most half of maxPoints.
func Interval(policy timeline.Policy) time.Duration {
	return max(min(policy.Keep/24, time.Hour), time.Second, policy.Keep/(maxPoints/2))
}

// WantsPoint reports whether the timeline needs a new base snapshot now: to begin a range, or because the newest one is
// old.
func WantsPoint(t timeline.Timeline, now time.Time) bool {
	if !t.Growing() {
		return t.Policy.Keep > 0
	}
	newest := t.Points[len(t.Points)-1]
	return newest.Length() > 0 && now.Sub(newest.Taken).Abs() >= Interval(t.Policy)
}

// expiry returns when base snapshot i and its log may be deleted. Only the clock of this member counts, so that no
// primary can make the recovery window expire.
func expiry(policy timeline.Policy, points []timeline.Point, i int, now time.Time) (point, log time.Time) {
	p := points[i]
	if i == len(points)-1 {
		return now.Add(policy.Keep), now.Add(policy.Keep)
	}
	next := points[i+1].Taken
	if len(p.Log) > 0 {
		log = next.Add(policy.Keep)
	}
	day := func(t time.Time) string { return t.In(now.Location()).Format(time.DateOnly) }
	if policy.Daily > 0 && (day(p.Taken) != day(next) || p.Hole == timeline.HoleDaily) { // a jump of the clock shifts the days
		return timeline.Later(log, p.Taken.AddDate(0, 0, policy.Daily)), log
	}
	return log, log
}

// Deletes returns in words what a new policy deletes at once of a timeline of so many bytes; "" if nothing.
func Deletes(policy timeline.Policy, t timeline.Timeline, bytes int64, now time.Time) string {
	written := slices.ContainsFunc(t.Points, func(p timeline.Point) bool { return p.Length() > 0 })
	switch {
	case policy.Keep == 0 && (written || len(t.Points)+len(t.RestorePoints) > 1):
		return "the whole recovery window, with its restore points"
	case policy.MaxSize > 0 && bytes > policy.MaxSize && policy.MaxSize != t.Policy.MaxSize:
		return "the oldest part of the recovery window, which is larger than --max-size"
	}
	for i, p := range slices.Backward(t.Points) {
		point, log := expiry(policy, t.Points, i, now)
		oldPoint, oldLog := expiry(t.Policy, t.Points, i, now)
		losesPoint := point.Before(now) && oldPoint.After(now)
		losesLog := log.Before(now) && oldLog.After(now)
		if losesPoint || losesLog {
			return "recovery points up to " + timeline.TimeText(p.End().Time.In(now.Location()))
		}
	}
	return ""
}

// SetPolicy changes how much is kept. Switching retention off deletes all base snapshots and restore points.
func (p *RecoveryWindow) SetPolicy(policy timeline.Policy) error {
	s := p.s
	s.change.Lock()
	defer s.change.Unlock()
	if policy == p.policy {
		return nil
	}
	if s.closed {
		return fs.ErrClosed
	}
	if err := s.makeDir(s.cfg.StateDir); err != nil {
		return err
	}
	s.cfg.Log.Info("retention has changed", "keep", policy.Keep.String(), "daily", policy.Daily, "max_size", policy.MaxSize)
	p.policy, p.loss = policy, timeline.Loss{}
	p.damage.Store(nil)
	return s.remove(slices.DeleteFunc(s.live(), func(snap *Snapshot) bool { return !snap.retained() || policy.Keep > 0 })...)
}

// Expire removes what the policy no longer wants.
func (p *RecoveryWindow) Expire() error {
	p.s.change.Lock()
	defer p.s.change.Unlock()
	return p.expire()
}

func (p *RecoveryWindow) expire() error {
	if p.s.closed || MissingDir(p.s) != nil || Transfers(p.s) {
		return nil
	}
	now := p.expiryTime()
	p.publish()
	var expired []*Snapshot
	points := p.timeline.Load().Points
	changed := false
	for i, snap := range p.points() {
		point, log := expiry(p.policy, points, i, now)
		switch {
		case point.Before(now):
			expired = append(expired, snap)
			changed = true
		case log.Before(now) && snap.window.Log != nil:
			snap.window.Log = nil
			snap.window.Gap = timeline.HoleDaily
			changed = true
		case !log.Before(now): // a log must lead to the base snapshot after it, so no later one may expire first
			return p.applyLimits(changed, expired)
		}
	}
	return p.applyLimits(changed, expired)
}

// applyLimits removes expired base snapshots, and then the oldest base snapshots and restore points while there are too
// many.
func (p *RecoveryWindow) applyLimits(changed bool, expired []*Snapshot) (err error) {
	s := p.s
	if changed {
		err = s.remove(expired...)
	}
	for err == nil {
		t, live := p.timeline.Load(), s.live()
		oldest := slices.IndexFunc(live, (*Snapshot).retained)
		if oldest < 0 {
			return nil
		}
		tooLarge := p.policy.MaxSize > 0 && t.Bytes > p.policy.MaxSize
		onlyEmptyPoint := len(t.Points) == 1 && len(t.RestorePoints) == 0 && t.Points[0].Length() <= 0
		switch {
		case len(t.Points) > maxPoints:
			err = s.end(p.points()[:1], ByLimit, fmt.Sprintf("a recovery window has at most %d base snapshots", maxPoints))
		case tooLarge && !onlyEmptyPoint:
			err = s.end(live[oldest:oldest+1], ByMaxSize, "it has reached its --max-size")
		default:
			return nil
		}
	}
	return err
}

// CheckMaxSize returns an error if the limit of its size would drop the recovery point of a snapshot after the recovery
// window has grown by so many bytes.
func (p *RecoveryWindow) CheckMaxSize(snap *Snapshot, growth int64) error {
	p.s.change.Lock()
	defer p.s.change.Unlock()
	if snap.delta == nil || p.policy.MaxSize == 0 {
		return nil
	}
	if need := p.bytesFrom(snap.delta.ID) + growth; need > p.policy.MaxSize {
		return fmt.Errorf("it needs a --max-size of %dM", need>>20+1)
	}
	return nil
}

// noteLoss notes that snapshots are dropped, if base snapshots or restore points are among them. change is held.
func (p *RecoveryWindow) noteLoss(snaps []*Snapshot, why Cause, detail string) {
	now := p.s.cfg.Now()
	var t timeline.Timeline
	for _, snap := range p.points() {
		addToTimeline(&t, snap.id, *snap.info.Load(), snap.window)
	}
	var until time.Time
	for _, snap := range snaps {
		if i := slices.IndexFunc(t.Points, func(x timeline.Point) bool { return x.ID == snap.id }); i >= 0 {
			wanted, _ := expiry(p.policy, t.Points, i, now)
			until = timeline.Later(until, wanted)
		} else if snap.isRestorePoint() {
			until = timeline.Later(until, now.Add(p.policy.Keep))
		}
	}
	if until.After(now) {
		p.lose(why, detail, until)
	}
}

// lose notes that a part of the recovery window is missing which the policy wants until a time. change is held.
func (p *RecoveryWindow) lose(why Cause, detail string, until time.Time) {
	if p.loss.Cause != string(why) || p.loss.Until.Before(p.s.cfg.Now()) {
		p.s.cfg.Log.Warn("the recovery window is shorter than the retention", "cause", string(why), "reason", detail)
	}
	p.loss = timeline.Loss{Cause: string(why), Detail: detail, Until: timeline.Later(p.loss.Until, until)}
}

// Pin keeps a position of the timeline under the name of a restore point, also after its base snapshot has expired. It
// does nothing if the timeline keeps the restore point already.
func (p *RecoveryWindow) Pin(ctx context.Context, mark timeline.RestorePoint) error {
	if len(p.Timeline().RestorePoints) >= MaxRestorePoints {
		return fmt.Errorf("a member keeps at most %d restore points", MaxRestorePoints)
	}
	// Any node can create a restore point. A position inside a record would later look like a damage of the retained
	// log.
	place, err := p.find(ctx, timeline.PointInTime{At: mark.At})
	if err != nil {
		return err
	}
	place.Time = mark.Time
	p.s.change.Lock()
	defer p.s.change.Unlock()
	if _, err := p.insert(Spec{Name: fmt.Sprintf("%s%s@%v", restorePointPrefix, mark.Name, mark.At)}, place); !errors.Is(err, ErrExists) {
		return err
	}
	return nil
}

// Unpin deletes the restore points with a name.
func (p *RecoveryWindow) Unpin(name string) error {
	s := p.s
	s.change.Lock()
	defer s.change.Unlock()
	return s.remove(slices.DeleteFunc(s.live(), func(snap *Snapshot) bool {
		return !strings.HasPrefix(snap.info.Load().Name, restorePointPrefix+name+"@")
	})...)
}
