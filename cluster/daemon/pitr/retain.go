package pitr

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"mars/cluster/daemon/snapshots"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// retainer applies the retention: it takes base snapshots, keeps restore points, expires old recovery points, and
// publishes its state. Its goroutine runs only while retention is on.
type retainer struct {
	*Controller
	running atomic.Bool
	wake    chan struct{}

	// These belong to the goroutine.
	problem   error // why the last base snapshot could not be taken
	tried     time.Time
	published time.Time
	faked     symlinktree.Stamp // of the last fake-sync that this marsd knows
	refused   map[restorePointKey]refusedRestorePoint
}

func (t *retainer) link() *schema.Link[schema.RetentionPolicy] {
	return schema.Retention.Of(t.r.Res, t.r.Node)
}

func (t *retainer) stateLink() *schema.Link[schema.TimelineState] {
	return schema.Retained.Of(t.r.Res, t.r.Node)
}

// needed reports whether the goroutine has work.
func (t *retainer) needed() bool {
	if t.ctx.Err() != nil {
		return false
	}
	if t.store.On() {
		return true
	}
	return t.r.Member() && (t.link().Get(t.r.Tree).Keep > 0 || t.stateLink().Exists(t.r.Tree))
}

func (t *retainer) round() {
	wait.TrySend(t.wake)
	if t.needed() && !t.running.Swap(true) {
		t.wg.Go(t.run)
	}
}

// minPause is the shortest time between two steps, as a part of Config.Poll.
const minPause = 10

func (t *retainer) run() {
	defer t.r.Wake() // the next round sees a link that was set after the last check
	defer t.running.Store(false)
	for pause := t.step(); t.needed(); pause = t.step() {
		wait.Sleep(t.ctx, t.cfg.Poll/minPause)
		timer := time.NewTimer(pause)
		select {
		case <-t.ctx.Done():
		case <-t.wake:
		case <-timer.C:
		}
		timer.Stop()
		if t.ctx.Err() != nil {
			return
		}
	}
}

// step does what is due, and returns the time until the next step if nothing wakes the retainer.
func (t *retainer) step() time.Duration {
	err := errors.Join(t.applyPolicy(), t.skipCopy(), t.pinRestorePoints())
	if faked := schema.Faked.Of(t.r.Res, t.r.Node).Read(t.r.Tree); faked.V.All && faked.Stamp != t.faked {
		t.faked = faked.Stamp
		t.store.KeepSamples()
	}
	if t.store.On() {
		t.takePoint()
		err = errors.Join(err, t.store.Expire())
	}
	if err != nil && t.ctx.Err() == nil {
		t.r.Log.Error("cannot apply the retention", logkey.Err, err)
	}
	line := t.store.Timeline()
	current := t.publish(line)
	if !current || (!line.Growing() && t.r.Engine() != nil) {
		return t.cfg.Poll
	}
	if len(t.refused) > 0 {
		return min(t.cfg.Timeout, snapshot.Interval(line.Policy)/2)
	}
	return snapshot.Interval(line.Policy) / 2
}

// applyPolicy passes the link to the store. A member that has left keeps its recovery window if another node has
// removed it, until all of it has expired.
func (t *retainer) applyPolicy() error {
	policy, set := t.link().Lookup(t.r.Tree)
	if plan.HasLeft(t.r.Links(), t.r.Res, t.r.Node) {
		now, points := t.store.ExpiryTime(), t.store.Timeline().Points
		if !set || len(points) == 0 || now.AddDate(0, 0, -policy.Daily).After(
			points[len(points)-1].Taken.Add(policy.Keep+snapshot.Interval(timeline.Policy(policy)))) {
			defer t.r.Wake()
			return t.store.SetPolicy(timeline.Policy{})
		}
		set = t.store.On() // the worker may have just deleted the recovery window
	}
	if !set {
		return nil
	}
	return t.store.SetPolicy(timeline.Policy(policy))
}

// takePoint takes a base snapshot if one is due and the disk is consistent.
func (t *retainer) takePoint() {
	if !snapshot.WantsPoint(t.store.Timeline(), t.cfg.Now()) {
		t.problem = nil
		return
	}
	_, err := t.ConsistentEngine()
	if err != nil || t.store.Rewinding() != nil {
		return
	}
	justFailed := t.problem != nil && time.Since(t.tried) < t.cfg.Poll
	if justFailed {
		return
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.Timeout)
	defer cancel()
	err = t.TakePoint(ctx)
	if errors.Is(err, device.ErrState) || errors.Is(err, syscall.ESHUTDOWN) || errors.Is(err, snapshot.ErrDetached) || ctx.Err() != nil {
		err = nil
	}
	if err != nil && t.problem == nil {
		t.r.Log.Warn("cannot take a base snapshot", logkey.Err, err)
	}
	t.problem, t.tried = err, time.Now()
}

// TakePoint takes a base snapshot now, unless the disk is inconsistent or in the middle of a rollback.
func (p *Controller) TakePoint(ctx context.Context) error {
	eng, err := p.ConsistentEngine()
	if err != nil || p.Unfinished() {
		return nil
	}
	_, err = eng.TakeSnapshot(ctx, snapshot.NextPoint)
	if err == nil && snapshots.Refusal(p.r.MemberState()) != "" { // the device has grown meanwhile
		return p.store.Retract()
	}
	return err
}

// publishPolls is after how many times Config.Poll the end and the size of a growing timeline are published again.
const publishPolls = 5

// publish writes the status link, and reports whether that is up to date.
func (t *retainer) publish(line timeline.Timeline) bool {
	state := stateOf(line, t.problem, t.cfg.Now())
	was := t.stateLink().Get(t.r.Tree)
	if state.Keep > 0 {
		state.Unkept = t.unkept()
	}
	grown := was
	grown.To = state.To
	grown.Bytes = state.Bytes
	grown.Why = state.Why
	if state != was && state == grown && time.Since(t.published) < publishPolls*t.cfg.Poll {
		return false
	}
	if _, text := t.stateLink().To(state); text != t.stateLink().Text(t.r.Tree) {
		t.published = time.Now()
	}
	Publish(t.r, t.stateLink(), state)
	return true
}

// stateOf describes a timeline. problem is why its next base snapshot cannot be taken.
func stateOf(line timeline.Timeline, problem error, now time.Time) (s schema.TimelineState) {
	if line.Policy.Keep == 0 {
		return s
	}
	stamp := func(t time.Time) symlinktree.Stamp { return symlinktree.Stamp(t.UnixNano()) }
	s = schema.TimelineState{Keep: int64(line.Policy.Keep / time.Second), Daily: line.Policy.Daily,
		MaxSize: line.Policy.MaxSize, Growing: line.Growing(), Bytes: line.Bytes, Marks: len(line.RestorePoints), MaxMarks: snapshot.MaxRestorePoints}
	s.Discarded = slices.ContainsFunc(line.Points, func(p timeline.Point) bool { return !p.Discarded.IsZero() })
	if ranges := line.Ranges(); len(ranges) > 0 {
		last := ranges[len(ranges)-1]
		s.Oldest = stamp(ranges[0].From.Time)
		s.From = stamp(last.From.Time)
		s.To = stamp(last.To.Time)
		for _, m := range line.RestorePoints {
			s.Oldest = min(s.Oldest, stamp(m.Time))
		}
	}
	switch {
	case problem != nil && !s.Growing && errors.Is(problem, syscall.ENOSPC):
		s.Short, s.Why = string(snapshot.BySpace), problem.Error()
	case line.Loss.Until.After(now):
		s.Short, s.Why = line.Loss.Cause, line.Loss.Detail
	case problem != nil && !s.Growing:
		s.Short, s.Why = string(snapshot.ByFileError), problem.Error()
	}
	return s
}
