package eventlog

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"
)

// Event is one thing that has happened on a node.
type Event struct {
	// ID and Node are set by Submit. Node is the node that has recorded the event.
	ID   string `json:"id"`
	Node string `json:"node"`
	// Time is when the event began, by the clock of Node. Submit sets it if it is zero.
	Time time.Time `json:"time"`
	// ClockOffset is how many seconds that clock was behind the clocks of the cluster. It corrects the order.
	ClockOffset float64 `json:"clock_offset_seconds,omitempty"`

	Kind      Kind     `json:"kind"`
	Resources []string `json:"resources,omitempty"` // empty: the event concerns a node or the cluster
	Host      string   `json:"host,omitempty"`      // the node that the event is about
	// Text is one sentence. It names no user and no argument, so the status page may show it.
	Text string `json:"text"`

	Command   string   `json:"command,omitempty"` // of a Command or an Action
	Program   string   `json:"program,omitempty"` // that has run the command
	User      string   `json:"user,omitempty"`
	Arguments []string `json:"arguments,omitempty"`
	Result    Result   `json:"result,omitempty"`
	Seconds   float64  `json:"seconds,omitempty"` // how long it has taken or lasted
	// Routine is set for what schedulers repeat all day, such as cron and snapshots.
	Routine bool `json:"routine,omitempty"`

	Condition string `json:"condition,omitempty"` // of a Problem and of its end; see docs/reference/CONDITIONS.md
	Severity  string `json:"severity,omitempty"`
	Cause     string `json:"cause,omitempty"` // of an Action or a Problem

	// Tested names the steps of a Drill. It is empty if the drill was interrupted, and in events of version 0.7.
	Tested string `json:"tested,omitempty"`
	// AfterFailedDrill is set for a test with a command while the scheduled drill of that member counts as failed.
	AfterFailedDrill bool `json:"after_failed_drill,omitempty"`

	Failover *RoleChange     `json:"failover,omitempty"` // of a Handover, a Failover, Recovered or LossMeasured
	Gap      *Interval       `json:"gap,omitempty"`
	Data     json.RawMessage `json:"data,omitempty"` // of a Measurement

	// Local has what stays on Node.
	Local *Local `json:"local,omitempty"`
}

// Kind is the type of an event.
type Kind string

// The kinds of events.
const (
	Command     Kind = "command"     // a command has changed something
	Change      Kind = "change"      // a link was changed by hand
	Action      Kind = "action"      // marsd has acted by itself
	Handover    Kind = "handover"    // a node has become primary as planned
	Failover    Kind = "failover"    // a node has become primary after a failure
	Recovered   Kind = "recovered"   // the service runs again, long after its Failover
	Problem     Kind = "problem"     // a warning or a critical condition has begun
	Solved      Kind = "solved"      // its end was observed
	Unknown     Kind = "unknown"     // it cannot be observed any more, and may last
	Deleted     Kind = "deleted"     // it has ended, because its resource, replica or node is gone
	Drill       Kind = "drill"       // a failover test has ended
	Started     Kind = "started"     // marsd has started
	Stopped     Kind = "stopped"     // marsd has stopped
	Gap         Kind = "gap"         // events of Node may be missing
	Measurement Kind = "measurement" // figures for reports, which only a Filter that names the kind returns
)

// LossMeasured tells that the old primary of a Failover has returned, and has counted the writes that its successor
// lacks. Its class is Conditions, because version 0.7 does not know it, and all nodes have to agree on the class.
const LossMeasured Kind = "loss-measured"

// Result tells how a command, an action or a drill has ended.
type Result string

// The results.
const (
	Succeeded   Result = "succeeded"
	Failed      Result = "failed"
	Interrupted Result = "interrupted" // it was killed or cancelled
	Running     Result = "running"     // only in the inbox
)

// RoleChange describes a change of the primary.
type RoleChange struct {
	From      string `json:"from,omitempty"` // empty: the resource had no primary before
	To        string `json:"to"`
	Automatic bool   `json:"automatic,omitempty"`
	Cause     string `json:"cause,omitempty"` // continues the name of the old primary, as in "was unreachable"
	// LossSeconds is the upper limit of the lost writes; 0: no flushed write was lost. LossBytes is the part of the log
	// that is known to be lost. RTO is the time in seconds from the failure until the service ran again. Each is nil if
	// it is unknown.
	LossSeconds *float64 `json:"loss_seconds,omitempty"`
	LossBytes   *int64   `json:"loss_bytes,omitempty"`
	RTO         *float64 `json:"rto_seconds,omitempty"`
	// Measured is set if the old primary has measured the loss. Otherwise it is an estimate of the new one.
	Measured bool `json:"measured,omitempty"`
	// Log is the first log of the new primary, which identifies a failover of a resource; since version 0.8.
	Log string `json:"log,omitempty"`
}

// Interval is the time between two readings of the clock of a node.
type Interval struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Local is the part of an event that can contain anything, because users or their programs have written it.
type Local struct {
	Arguments []string `json:"arguments,omitempty"` // those after "--"
	Error     string   `json:"error,omitempty"`     // it can quote the output of a program
}

// Class is a group of events that share a size limit.
type Class string

// The classes.
const (
	Changes      Class = "changes"
	Routine      Class = "routine"
	Conditions   Class = "conditions"
	Measurements Class = "measurements"
)

// classes has all classes, the most important one first.
var classes = []Class{Changes, Conditions, Routine, Measurements}

// Limits has the bytes that each class can take on a node, for the events of all nodes together.
var Limits = map[Class]int64{Changes: 32 << 20, Routine: 4 << 20, Conditions: 8 << 20, Measurements: 96 << 20}

// How long events are kept unless a setting says otherwise, and the least that it can say.
const (
	DefaultAge = 400 * 24 * time.Hour // 13 months, so that an audit finds the whole last year
	MinAge     = 24 * time.Hour
)

// Class returns the class of the event. Kinds of later releases count as conditions.
func (e Event) Class() Class {
	if e.Routine {
		return Routine
	}
	return e.Kind.class()
}

func (k Kind) class() Class {
	switch k {
	case Command, Change, Handover, Failover, Recovered, Drill:
		return Changes
	case Measurement:
		return Measurements
	}
	return Conditions
}

// isOfCondition reports whether events of the kind tell of the begin or the end of a problem.
func (k Kind) isOfCondition() bool {
	return k == Problem || k == Solved || k == Unknown || k == Deleted
}

// Concerns reports whether the event is about a resource.
func (e Event) Concerns(resource string) bool { return slices.Contains(e.Resources, resource) }

// ClusterTime returns Time, corrected by the offset of the clock that has measured it.
func (e Event) ClusterTime() time.Time {
	return e.Time.Add(time.Duration(e.ClockOffset * float64(time.Second)))
}

// Sort puts events into the order in which they have happened. Events of the same time keep their order on each node.
func Sort(events []Event) {
	type position struct {
		at    time.Time
		index int
	}
	order := make([]position, len(events)) // an Event is too large to be swapped often
	for i := range events {
		order[i] = position{events[i].ClusterTime(), i}
	}
	slices.SortFunc(order, func(a, b position) int {
		if byTime := a.at.Compare(b.at); byTime != 0 {
			return byTime
		}
		return cmp.Or(cmp.Compare(events[a.index].Node, events[b.index].Node), cmp.Compare(a.index, b.index))
	})
	unsorted := slices.Clone(events)
	for i, p := range order {
		events[i] = unsorted[p.index]
	}
}
