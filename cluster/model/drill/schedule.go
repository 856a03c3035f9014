package drill

import (
	"cmp"
	"fmt"
	"time"

	"mars/cluster/model/setting"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// DefaultTimeout limits a drill whose schedule has no timeout.
const DefaultTimeout = 2 * time.Hour

// The waits of a schedule. None is longer than its interval.
const (
	firstWait       = time.Minute    // after a change of the schedule, so that apply can finish the resource
	failureWait     = 24 * time.Hour // until a member repeats a failed drill
	interruptedWait = time.Hour      // until it repeats one without a result
	overdueWait     = 24 * time.Hour // from the time at which a drill is due to the warning
)

// CheckSchedule refuses a schedule that no command would have stored.
func CheckSchedule(s schema.DrillSchedule) error {
	for _, seconds := range []int64{s.Every, s.Timeout} {
		if seconds < 0 || seconds > int64(setting.MaxSpan/time.Second) {
			return fmt.Errorf("%d seconds are not between 0 and ten years", seconds)
		}
	}
	if s.Check == "" {
		return nil
	}
	_, err := conf.ParseDrillName(s.Check)
	return err
}

// ScheduleOf returns the schedule of a resource; the zero value if it has none, or if its link is broken.
func ScheduleOf(t schema.Reader, r symlinktree.Resource) schema.DrillSchedule {
	s := schema.Drills.Of(r).Get(t)
	if s.Every == 0 || CheckSchedule(s) != nil {
		return schema.DrillSchedule{}
	}
	return s
}

// Clock tells ages in a way that a clock which was set does not falsify.
type Clock interface {
	// Age returns how long ago a link with that stamp was written.
	Age(symlinktree.Stamp) time.Duration
	// Since returns how long ago a time is that a link has as its value.
	Since(began symlinktree.Stamp, link string) time.Duration
}

// Plan is the schedule of one resource, together with the drills that its members have run.
type Plan struct {
	Every   time.Duration
	Timeout time.Duration
	Check   string
	Stamp   symlinktree.Stamp // of the link with the schedule

	tree  symlinktree.Reader
	res   symlinktree.Resource
	clock Clock
}

// Read returns the plan of a resource. scheduled is false if it has none.
func Read(t symlinktree.Reader, r symlinktree.Resource, clock Clock) (p Plan, scheduled bool) {
	s := ScheduleOf(t, r)
	if s.Every == 0 {
		return Plan{}, false
	}
	return Plan{
		Every:   time.Duration(s.Every) * time.Second,
		Timeout: cmp.Or(time.Duration(s.Timeout)*time.Second, DefaultTimeout),
		Check:   s.Check,
		Stamp:   schema.Drills.Of(r).Read(t).Stamp,
		tree:    t, res: r, clock: clock,
	}, true
}

// State returns what a member has published.
func (p Plan) State(host string) schema.DrillState { return schema.Drilled.Of(p.res, host).Get(p.tree) }

// remaining returns the rest of a wait that has begun at a time in the state of a member.
func (p Plan) remaining(wait time.Duration, host string, began symlinktree.Stamp) time.Duration {
	return min(wait, p.Every) - p.clock.Since(began, schema.Drilled.Of(p.res, host).Path)
}

// DueIn returns the time until the next drill of the resource is due. It is negative once that time has passed.
func (p Plan) DueIn() time.Duration {
	due := min(firstWait, p.Every) - p.clock.Age(p.Stamp)
	for _, host := range symlinktree.Members(p.tree, p.res) {
		if s := p.State(host); s.Ended != 0 && s.Schedule == p.Stamp {
			due = max(due, p.remaining(p.Every, host, s.Ended))
		}
	}
	return due
}

// IsOverdue reports whether the resource has lacked the result of a due drill for too long. A drill that is still
// within its timeout is an excuse.
func (p Plan) IsOverdue() bool {
	for _, host := range symlinktree.Members(p.tree, p.res) {
		if p.Runs(host) && p.State(host).Interrupted == 0 {
			return false
		}
	}
	return p.DueIn() < -min(overdueWait, p.Every)
}

// Runs reports whether a member runs a drill. That of a node which has died counts until its timeout.
func (p Plan) Runs(host string) bool {
	began := p.State(host).Began
	return began != 0 && p.clock.Since(began, schema.Drilled.Of(p.res, host).Path) < p.Timeout
}

// OwnDueIn returns the time until a member has to run a drill. chosen tells whether it is the result of Choose.
// Another member only repeats its failed drill, because nothing else clears that warning. hasTurn is false if it has
// nothing to do.
func (p Plan) OwnDueIn(host string, chosen bool) (due time.Duration, hasTurn bool) {
	s := p.State(host)
	hasFailed := FailureOf(p.tree, p.res, host) != ""
	switch {
	case hasFailed && chosen:
		due = min(p.DueIn(), p.remaining(failureWait, host, s.Ended))
	case hasFailed:
		due = p.remaining(failureWait, host, s.Ended)
	case chosen:
		due = p.DueIn()
	default:
		return 0, false
	}
	if s.Interrupted != 0 && s.Attempt == p.Stamp {
		due = max(due, p.remaining(interruptedWait, host, s.Interrupted))
	}
	return due, true
}

// FailureOf returns why the last failover test of a member has failed, if that was a scheduled drill; otherwise "".
func FailureOf(t schema.Reader, r symlinktree.Resource, host string) string {
	s := schema.Drilled.Of(r, host).Get(t)
	if s.Ended != schema.Rehearsed.Of(r, host).Get(t).Time {
		return ""
	}
	return s.Failure
}

// OpenRequest returns the request for a drill that a member has not taken up yet; 0 if there is none.
func OpenRequest(t schema.Reader, r symlinktree.Resource, host string) symlinktree.Stamp {
	request := schema.DrillRequest.Of(r, host).Get(t)
	if request == schema.Drilled.Of(r, host).Get(t).Request {
		return 0
	}
	return request
}
