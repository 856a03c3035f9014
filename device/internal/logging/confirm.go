package logging

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/device/internal/report"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// This file implements the wait of synchronous and semi-synchronous mode. It delays the answers to FLUSH and FUA until
// enough members have received the log, and the condition of the request holds. It is the only place where a durable
// FLUSH waits. Both requirements are checked together, so the owner can replace one by the other while requests wait,
// provided that it sets the new one first.

// Confirm says for how many members a FLUSH or FUA waits, beyond this node's log: they must have received the log up to
// there. The zero value waits for no member.
type Confirm struct {
	Members int
	// Patience is the longest wait of a request. After it, requests are answered as soon as this node's log has them, until
	// the members have caught up (degraded). 0: no limit.
	Patience time.Duration
}

// ConfirmStatus is the present state of the confirmations.
type ConfirmStatus struct {
	Confirm
	Degraded bool // FLUSH and FUA do not wait for members at present
	// Since is the time since which confirmed writes are on fewer than Members members; zero: all of them are on enough
	// members. Writes of an earlier engine, and writes under an earlier setting, count as confirmed.
	Since time.Time
	// Waiting is the number of FLUSH and FUA requests that wait for members. While Members is 0, it counts those that
	// wait for the standbys or the lease of automatic failover.
	Waiting int
	// Oldest is when the data of the first waiting request became durable here; zero if none waits.
	Oldest   time.Time
	Have     []string         // members that have received the data of that request
	Received logfile.Position // Members members have received the log up to here
}

// ConfirmWaiter holds FLUSH and FUA requests back until enough members have received the log up to them. The queue
// is in log order.
type ConfirmWaiter struct {
	rep  *report.Reporter
	idx  *extent.Index
	host string
	on   atomic.Bool // cfg.Members > 0

	mu                sync.Mutex
	cfg               Confirm
	received          map[string]logfile.Position
	replicated        logfile.Position // cfg.Members members have received the log up to here
	answered          logfile.Position // clients may take the log up to here for confirmed
	queue             []unconfirmed
	closed, refused   error
	timer             *time.Timer
	degraded          bool
	unreplicatedSince time.Time // see Status.Since
	// While degraded: goal was the end of the log at goalAt. Members that receive it within cfg.Patience have
	// caught up.
	goal   logfile.Position
	goalAt time.Time
}

// ConfirmRequest is a FLUSH or FUA.
type ConfirmRequest struct {
	// Allowed is a further condition for the answer; nil: there is none. It gets the position up to which the log has the
	// data of the request. An error fails the request. Allowed must neither block nor call the Waiter. After it has
	// returned false, its owner calls Recheck when that may have changed.
	Allowed func(end logfile.Position) (bool, error)
	Done    func(error)
	// End is the end of the log when the request arrived.
	End logfile.Position
}

// awaited returns the position up to which members need the log for a request. end is the present end of the log.
// Writes after the request do not count: they are shipped only after the next sync.
func (r ConfirmRequest) awaited(end logfile.Position) logfile.Position {
	if r.End.Log != end.Log {
		return end // after a failed sync, the records of the request were logged again in the next log
	}
	return r.End
}

// unconfirmed is a request whose data is durable in this node's log.
type unconfirmed struct {
	ConfirmRequest
	pos logfile.Position // members need the log up to here
	at  time.Time
}

// answer is the result of a request. It is delivered without mu.
type answer struct {
	done func(error)
	err  error
}

func deliver(answers []answer) {
	for _, a := range answers {
		a.done(a.err)
	}
}

// NewConfirmWaiter returns the ConfirmWaiter for the logs of host that are in idx. At first it waits for no member.
func NewConfirmWaiter(rep *report.Reporter, idx *extent.Index, host string) *ConfirmWaiter {
	return &ConfirmWaiter{rep: rep, idx: idx, host: host}
}

// On reports whether requests wait for members.
func (f *ConfirmWaiter) On() bool { return f.on.Load() }

// Set changes for how many members requests wait, and reports whether c differs from the present setting.
func (f *ConfirmWaiter) Set(c Confirm) bool {
	f.mu.Lock()
	if f.cfg == c {
		f.mu.Unlock()
		return false
	}
	f.cfg = c
	f.on.Store(c.Members > 0)
	f.answered = f.idx.End() // read after on is set: earlier requests did not wait for members
	f.degraded = false
	f.updateReplicated()
	ready := f.takeReady()
	f.updateUnreplicatedSince()
	f.armTimeout()
	f.mu.Unlock()
	deliver(ready)
	f.rep.Notify()
	return true
}

// Received records that a member has received the logs of this node up to pos.
func (f *ConfirmWaiter) Received(member string, pos logfile.Position) error {
	if pos.Log.Host != f.host {
		return fmt.Errorf("resource %s: %s reports %v: %w: not a log of %s", f.rep.Resource, member, pos, syscall.EINVAL, f.host)
	}
	end := f.idx.End()
	if extent.After(pos, end) {
		return fmt.Errorf("resource %s: %s reports %v: %w: the log ends at %v", f.rep.Resource, member, pos, syscall.EINVAL, end)
	}
	f.mu.Lock()
	if !extent.After(pos, f.received[member]) {
		f.mu.Unlock()
		return nil
	}
	if f.received == nil {
		f.received = make(map[string]logfile.Position)
	}
	f.received[member] = pos
	f.updateReplicated()
	changed := f.endDegraded(end)
	ready := f.takeReady()
	if changed {
		f.armTimeout() // for requests that have waited only for their condition
	}
	changed = f.updateUnreplicatedSince() || changed
	f.mu.Unlock()
	deliver(ready)
	if changed {
		f.rep.Notify()
	}
	return nil
}

// KeepMembers drops the reports of all other nodes.
func (f *ConfirmWaiter) KeepMembers(members []string) {
	f.mu.Lock()
	n := len(f.received)
	maps.DeleteFunc(f.received, func(m string, _ logfile.Position) bool { return !slices.Contains(members, m) })
	changed := false
	if len(f.received) < n {
		f.updateReplicated()
		changed = f.updateUnreplicatedSince()
		f.armTimeout()
	}
	f.mu.Unlock()
	if changed {
		f.rep.Notify()
	}
}

// Begin starts with a log at pos. Everything before pos counts as confirmed, whether members have it or not.
func (f *ConfirmWaiter) Begin(pos logfile.Position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answered = pos
	f.updateUnreplicatedSince()
}

// updateUnreplicatedSince sets or clears the time since which members lack confirmed writes. It reports whether that
// has changed. mu is held.
func (f *ConfirmWaiter) updateUnreplicatedSince() bool {
	behind := f.cfg.Members > 0 && (f.degraded || extent.After(f.answered, f.replicated))
	if behind != f.unreplicatedSince.IsZero() {
		return false
	}
	f.unreplicatedSince = time.Time{}
	if behind {
		f.unreplicatedSince = time.Now()
	}
	return true
}

// Answer answers requests whose data is durable in this node's log: at once, or when enough members have
// received it and their condition holds. If the sync has failed, they get its error.
func (f *ConfirmWaiter) Answer(requests []ConfirmRequest, syncErr error) {
	if len(requests) == 0 { // a background sync
		return
	}
	if syncErr != nil {
		for _, r := range requests {
			r.Done(syncErr)
		}
		return
	}
	end := f.idx.End()
	now := time.Now()
	f.mu.Lock()
	for _, r := range requests {
		pos := r.awaited(end)
		if last := len(f.queue) - 1; last >= 0 && extent.After(f.queue[last].pos, pos) {
			pos = f.queue[last].pos // the queue stays in log order
		}
		f.queue = append(f.queue, unconfirmed{r, pos, now})
	}
	ready := f.takeReady()
	f.armTimeout()
	f.mu.Unlock()
	deliver(ready)
}

// Recheck judges the waiting requests again. It delivers the answers in the background, so the caller may hold locks.
func (f *ConfirmWaiter) Recheck() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, a := range f.takeReady() {
		go a.done(a.err)
	}
}

// updateReplicated finds the position up to which cfg.Members members have received the log. mu is held.
func (f *ConfirmWaiter) updateReplicated() {
	f.replicated = logfile.Position{}
	if f.cfg.Members == 0 {
		return
	}
	for _, p := range f.received {
		n := 0
		for _, q := range f.received {
			if !extent.After(p, q) {
				n++
			}
		}
		if n >= f.cfg.Members && extent.After(p, f.replicated) {
			f.replicated = p
		}
	}
}

// takeReady removes the requests that can be answered from the queue. mu is held.
func (f *ConfirmWaiter) takeReady() (ready []answer) {
	f.queue = slices.DeleteFunc(f.queue, func(q unconfirmed) bool {
		confirmed, err := f.judge(q)
		if !confirmed && err == nil {
			return false
		}
		if confirmed && extent.After(q.pos, f.answered) {
			f.answered = q.pos
		}
		ready = append(ready, answer{q.Done, err})
		return true
	})
	return ready
}

// judge reports whether a request is confirmed, or why it fails. Otherwise it has to wait. mu is held.
func (f *ConfirmWaiter) judge(q unconfirmed) (confirmed bool, err error) {
	if refusal := cmp.Or(f.closed, f.refused); refusal != nil && f.cfg.Members > 0 {
		return false, refusal
	}
	if q.Allowed != nil {
		allowed, err := q.Allowed(q.pos)
		if err != nil {
			return false, err
		}
		if !allowed {
			return false, f.closed // no request waits after Close
		}
	}
	return !f.awaitsMembers(q), nil
}

// awaitsMembers reports whether too few members have the data of a request for its answer. mu is held.
func (f *ConfirmWaiter) awaitsMembers(q unconfirmed) bool {
	return f.cfg.Members > 0 && !f.degraded && extent.After(q.pos, f.replicated)
}

// awaitingMembers returns the end of the queue that waits for members. The requests before it wait only for their
// conditions. mu is held.
func (f *ConfirmWaiter) awaitingMembers() []unconfirmed {
	if first := slices.IndexFunc(f.queue, f.awaitsMembers); first >= 0 {
		return f.queue[first:]
	}
	return nil
}

// endDegraded leaves the degraded state when enough members have received goal within cfg.Patience, because only then
// will the next FLUSH not time out again. It reports whether the state has ended. mu is held.
func (f *ConfirmWaiter) endDegraded(end logfile.Position) bool {
	if !f.degraded || extent.After(f.goal, f.replicated) {
		return false
	}
	if caughtUp := time.Since(f.goalAt) <= f.cfg.Patience || !extent.After(end, f.replicated); !caughtUp {
		f.goal, f.goalAt = end, time.Now()
		return false
	}
	f.degraded = false
	return true
}

// armTimeout sets the timer for the first request that waits for members. mu is held.
func (f *ConfirmWaiter) armTimeout() {
	waiting := f.awaitingMembers()
	if f.cfg.Patience == 0 || len(waiting) == 0 {
		return
	}
	wait := time.Until(waiting[0].at.Add(f.cfg.Patience))
	if f.timer == nil {
		f.timer = time.AfterFunc(wait, f.timedOut)
	} else {
		f.timer.Reset(wait)
	}
}

// timedOut enters the degraded state if the first request has waited for cfg.Patience.
func (f *ConfirmWaiter) timedOut() {
	end := f.idx.End()
	f.mu.Lock()
	waiting := f.awaitingMembers()
	if f.cfg.Patience == 0 || len(waiting) == 0 || f.closed != nil {
		f.mu.Unlock()
		return
	}
	if time.Since(waiting[0].at) < f.cfg.Patience {
		f.armTimeout()
		f.mu.Unlock()
		return
	}
	first := waiting[0].pos
	cfg := f.cfg
	f.degraded = true
	f.goal, f.goalAt = end, time.Now()
	ready := f.takeReady()
	f.updateUnreplicatedSince()
	f.mu.Unlock()
	deliver(ready)
	f.rep.Log.Warn("members are too slow: FLUSH is answered without them until they have caught up",
		"members", cfg.Members, "patience", cfg.Patience, "position", first.String())
	f.rep.Notify()
}

// Status returns a snapshot.
func (f *ConfirmWaiter) Status() ConfirmStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := ConfirmStatus{Confirm: f.cfg, Degraded: f.degraded, Since: f.unreplicatedSince, Received: f.replicated}
	waiting := f.queue
	if f.cfg.Members > 0 {
		waiting = f.awaitingMembers()
	}
	s.Waiting = len(waiting)
	if len(waiting) > 0 {
		s.Oldest = waiting[0].at
		for m, pos := range f.received {
			if !extent.After(waiting[0].pos, pos) {
				s.Have = append(s.Have, m)
			}
		}
	}
	return s
}

// Close answers all waiting requests with err.
func (f *ConfirmWaiter) Close(err error) {
	f.mu.Lock()
	f.closed = err
	if f.timer != nil {
		f.timer.Stop()
	}
	ready := f.takeReady()
	f.mu.Unlock()
	deliver(ready)
}

// Refuse answers all waiting and later requests with err while On is true. nil ends that.
func (f *ConfirmWaiter) Refuse(err error) {
	f.mu.Lock()
	f.refused = err
	ready := f.takeReady()
	f.mu.Unlock()
	deliver(ready)
}
