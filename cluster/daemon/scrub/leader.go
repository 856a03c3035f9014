package scrub

import (
	"context"
	"errors"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// leader carries out the scrub requests while this node is primary.
type leader struct {
	*env
	busy bool

	job      *job
	jobOrder schema.VerifyToken
	retry    replica.Backoff

	subject [2]schema.VerifyToken // the request and the barrier that watches, failure and failing are about
	watches map[string]*watch
	failure error // of the last step
	failing stopwatch

	alarm *time.Timer // wakes the resource when the next request is due
}

// watch has what the leader remembers of a member.
type watch struct {
	progress         progress
	blocked, stalled stopwatch
	lost             string
}

func (l *leader) round(s *symlinktree.Snapshot, state verifystate.State, primary bool) {
	l.busy = l.job != nil
	if l.busy {
		if !primary || state.Latest().Token != l.jobOrder {
			l.job.cancel()
		}
		if l.job.ended() {
			l.collect()
			l.r.Wake() // the links of this round can be older than those that the job has written
		}
		return
	}
	if !primary {
		l.resign()
		return
	}
	if !state.Active() {
		l.cfg.Shared.scheduled.CompareAndSwap(l, nil)
	}
	f := l.facts(s, state)
	l.busy = state.Active() || f.due || len(f.suspects) > 0
	switch p := planLead(f); {
	case p.step == stepWait || l.retry.Reason() != "":
	case p.step == stepOrder:
		if l.cfg.Shared.scheduled.CompareAndSwap(nil, l) {
			l.r.Log.Info("starting a scrub", logkey.Because, f.cause())
			order := schema.VerifyOrder{Token: state.NextToken(l.r.Tree.Clock().Now()), Mode: schema.VerifyScheduled}
			if f.editDue {
				order.Mode, order.Host = schema.VerifyCompare, l.r.Node
			}
			replica.OwnedBy(l.r, schema.Verify.Of(l.r.Res)).Put(order)
		}
	default:
		l.jobOrder, l.job = p.run.Order.Token, l.start(func(ctx context.Context) error { return l.execute(ctx, p) })
	}
}

// resign forgets everything, because this node is not primary.
func (l *leader) resign() {
	l.cfg.Shared.scheduled.CompareAndSwap(l, nil)
	l.subject, l.watches = [2]schema.VerifyToken{}, nil
	l.setAlarm(0)
}

// collect notes how the last step has ended. A member whose digests cannot be fetched for Timeout is left out.
func (l *leader) collect() {
	l.failure, l.job = l.job.err, nil
	failing := l.failing.while(l.failure != nil)
	if l.failure == nil {
		l.retry.OK()
		return
	}
	l.r.Log.Warn("verify: failed, trying again", logkey.Err, l.failure)
	l.retry.Fail(l.failure.Error(), l.r.Wake)
	if fetch, ok := errors.AsType[*fetchError](l.failure); ok {
		l.failure = nil // planLead must not end the run for it
		if w := l.watches[fetch.member]; w != nil && failing >= l.cfg.Timeout {
			w.lost, l.failing = fetch.err.Error(), stopwatch{}
		}
	}
}

func (l *leader) facts(s *symlinktree.Snapshot, state verifystate.State) leadFacts {
	f := leadFacts{State: state, limits: l.limits(), node: l.r.Node}
	if !state.Active() {
		f.suspects = verifystate.WithEdit(s, l.r.Res, verifystate.EditSuspected)
		f.editDue = l.editDue(s, f.suspects)
		f.due = l.due(s) || f.editDue
		return f
	}
	if subject := [2]schema.VerifyToken{state.Latest().Token, state.Run.Mark}; subject != l.subject {
		l.subject = subject
		l.watches = make(map[string]*watch)
		l.failure = nil
		l.failing = stopwatch{}
	}
	f.excluded = state.Pending() && exclusion.Check(s, l.r.Res, exclusion.OfVerify(state.Order.Mode), nil) != nil
	if l.failure != nil {
		f.failure = l.failure.Error()
		f.failing = l.failing.while(true)
	}
	if eng := l.r.Engine(); eng != nil {
		f.layout = eng.Layout()
	}
	view := l.survey(s)
	for _, name := range symlinktree.Members(s, l.r.Res) {
		w := l.watches[name]
		if w == nil {
			w = new(watch)
			l.watches[name] = w
		}
		m := memberFacts{name: name, scan: view.scan(name, state.Run.Mark), obstacle: view.obstacle(name), lost: w.lost, lacks: view.lacks(name)}
		if now := view.progress(name, state.Run); now != w.progress {
			w.progress, w.stalled = now, stopwatch{}
		}
		m.blocked = w.blocked.while(m.obstacle != "")
		m.stalled = w.stalled.while(true)
		f.members = append(f.members, m)
	}
	return f
}

func (e *env) survey(s *symlinktree.Snapshot) survey {
	return survey{links: s, res: e.r.Res, primary: e.r.Node, alive: e.cfg.Alive(), maxDelay: e.cfg.Timeout / 2}
}

// due reports whether the schedule asks for a scrub. If not, it arranges to wake the resource when it will.
func (l *leader) due(s *symlinktree.Snapshot) bool {
	left, isScheduled := untilDue(s, l.r.Res, l.cfg.Age)
	if !isScheduled || schema.IsEmergency.Of(l.r.Res, l.r.Node).Get(s) {
		l.setAlarm(0)
		return false
	}
	l.setAlarm(left)
	return left <= 0 && !l.cfg.IsFilling()
}

// setAlarm wakes the resource after d, instead of at the time that was set before. It does not unless d is positive.
func (l *leader) setAlarm(d time.Duration) {
	if l.alarm != nil {
		l.alarm.Stop()
	}
	l.alarm = nil
	if d > 0 {
		l.alarm = time.AfterFunc(d, l.r.Wake)
	}
}
