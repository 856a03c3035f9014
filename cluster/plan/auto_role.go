package plan

import (
	"fmt"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
)

// This file connects automatic failover with the other planners of a resource: what the role record demands and
// permits, and how the needs of the planners change it. It has no I/O and no clock.

// handoverTimeout is how long a holder with a failed disk tries a live handover. It serves from a replica meanwhile.
const handoverTimeout = 2 * time.Minute

// The actions of automatic failover.
type (
	// UpdateRecord carries out the Plan that was chosen for the Needs, and publishes the present role record.
	UpdateRecord struct {
		Routine
		Needs RoleNeeds
		Plan  RecordPlan
	}
	// Promote writes the links of marsadm failover. Pause: the primary role moves so often that automatic failover
	// pauses.
	Promote struct {
		Event schema.Takeover
		Pause bool
	}
	// DesignateHolder replaces a link primary that the role record has overruled.
	DesignateHolder struct{}
	// PassRole designates a standby, because the service has failed here.
	PassRole struct{ To string }
	// OrderHandover requests a live handover away from a failed disk.
	OrderHandover struct{ Order schema.LiveHandover }
)

func (a UpdateRecord) String() string {
	text := "update record"
	if a.Needs.Promotes {
		text += " to promote"
	}
	if a.Needs.Alone {
		text += " without standbys"
	}
	if a.Plan.SendsLog {
		text += " and send the log"
	}
	switch next := a.Plan.Next; {
	case next != nil:
		text += fmt.Sprintf(": %s by %s in term %d, standbys %v", next.Phase, next.Holder, next.Term, failover.StandbyNames(next.Standbys))
	case a.Plan.Asks:
		text += ": ask the voters"
	case a.Plan.Claims:
		text += ": stop confirming"
	}
	return text
}

func (a Promote) String() string {
	return fmt.Sprintf("take over from %s pause=%t", a.Event.From, a.Pause)
}
func (DesignateHolder) String() string { return "designate holder" }
func (a PassRole) String() string      { return "pass role to " + a.To }
func (a OrderHandover) String() string { return "order handover to " + a.Order.To }

// followRecord makes the holder write the links by which the other planners carry out its role record.
func followRecord(d *Decision) {
	facts := d.Facts.Failover
	if facts == nil || !facts.Record.HeldBy(d.Facts.Node) || !d.Self.Member {
		return
	}
	r := facts.Record
	event, automatic := failover.AutomaticOf(r)
	failoverDue := automatic && r.Phase == schema.RoleClaimed && !facts.FailoverWritten
	overruled := schema.Primary.Of(d.Res).Read(d.Tree).Stamp < r.Designation
	switch {
	case failoverDue && (overruled || d.Self.Primary == d.Facts.Node):
		d.Emit(Promote{Event: event, Pause: flaps(d, event)})
	case overruled:
		d.Emit(DesignateHolder{})
	case facts.DiskFailed && d.Facts.Mode == ModeLogging:
		leaveFailedDisk(d, r.Standbys)
	}
}

// flaps reports whether the primary role has moved too often since the settings were changed.
func flaps(d *Decision, event schema.Takeover) bool {
	settings := schema.AutoFailover.Of(d.Res).Read(d.Tree).Stamp
	recent := 0
	for _, t := range d.Facts.Failover.Record.Takeovers {
		if t.At > settings && time.Duration(event.At-t.At) < failover.FlapWindow {
			recent++
		}
	}
	return recent >= failover.FlapCount
}

// leaveFailedDisk hands the primary role to the best standby. The log has all writes,
// so the role can move without a loss and under the application.
func leaveFailedDisk(d *Decision, standbys []schema.Standby) {
	if len(standbys) == 0 || schema.AutoFailover.Of(d.Res).Get(d.Tree).Switch != schema.FailoverOn {
		return
	}
	to := d.MemberStates().BestStandby(failover.StandbyNames(standbys))
	d.Emit(OrderHandover{schema.LiveHandover{To: to, MaxPause: handoverTimeout / 4, Patience: handoverTimeout, IgnoreSync: true}})
}

// transitionByRecord is Decision.Transition for the actions that begin a log or a gap: StartLogging, SkipGap and BypassLog. It
// notes what the action needs of the role record, and adds it only if the record grants that already.
func transitionByRecord(d *Decision, a Action) {
	facts := d.Facts.Failover
	if facts == nil || !d.MayTransition() {
		d.Transition(a)
		return
	}
	_, logs := a.(StartLogging)
	d.Needs = RoleNeeds{Promotes: d.Facts.Mode != ModeLogging, Alone: !logs}
	switch {
	case d.Needs.Promotes && !mayPromote(d):
		d.Say(message.KeyPrimary, "%s waits before it becomes primary of %s: %s", d.Facts.Node, d.Res, whyWaiting(d))
	case d.Needs.Alone && !facts.Alone:
		// UpdateRecord drops the standbys first.
	default:
		d.Transition(a)
	}
}

// mayPromote reports whether the record lets this node become primary, and the links of the decision agree with it.
func mayPromote(d *Decision) bool {
	linksOutdated := plans[Promote](d) || plans[DesignateHolder](d)
	return d.Facts.Failover.MayPromote && !linksOutdated
}

// whyWaiting tells what keeps this node from becoming primary.
func whyWaiting(d *Decision) string {
	switch r := d.Facts.Failover.Record; {
	case d.Facts.Failover.NoQuorum:
		return "the voters do not answer"
	case r.HeldBy(d.Facts.Node) && r.Phase == schema.RoleClaimed:
		return "the lease of " + r.Former + " has not expired yet"
	case r.HeldBy(d.Facts.Node):
		return "its standbys have not answered yet"
	case r.HeldBy(r.Holder):
		return fmt.Sprintf("%s holds the role record; if it is gone: marsadm failover --force %s", r.Holder, d.Res)
	}
	return "it asks the voters for the primary role"
}

// chooseRecord completes a plan with the next role record, such as the claim of an automatic failover. UpdateRecord
// precedes its steps, because the link role-record has to be durable before this node serves.
func chooseRecord(d *Decision) {
	if d.Facts.Failover == nil {
		return
	}
	update := UpdateRecord{Needs: d.Needs}
	if choice := d.Facts.Failover.Choice; choice != nil {
		facts := *choice
		d.Needs.AddTo(&facts.RecordReplica)
		update.Plan = DecideRecord(&facts)
	}
	d.EmitFirst(update)
}
