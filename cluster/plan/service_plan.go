package plan

import (
	"time"

	"mars/cluster/model/service"
	"mars/internal/format/schema"
)

// The code in service*.go decides when a node starts and stops the service of a resource, what it reports about it, and
// when a failed service moves to a standby. It has no I/O and no clock.
//
// # Guarantees
//
//   - Only the designated primary starts the service, and only while it serves the device.
//   - A volume is formatted only while it is reserved, and is not mounted while mkfs runs.
//   - In a handover the service stops before the primary role moves.
//   - When marsd exits, the service stops only if the machine or the device goes down, too.
//   - A failed service never moves by itself to a member on which its last start has failed, or that fails a health test.
//   - An application that is alive but not ready is neither restarted nor moved.
//   - A brief fault stops nothing, and a fault of the network stops a service only if another member can take it.
//
// # Non-guarantees
//
//   - A forced failover does not wait for the units of the old primary. Only automatic failover fences its device and
//     virtual IP.

// MaxServiceAttempts is the number of failures in a row after which a step has failed for good.
const MaxServiceAttempts = 3

// ServiceStopGracePeriod is how long a unit stays down after a stop job of systemd. A package can stop its unit at the
// beginning of a large upgrade, and start it only at the end.
const ServiceStopGracePeriod = 15 * time.Minute

// retryPauses has the time between a failure of a step and its next attempt.
var retryPauses = map[ServiceStep]time.Duration{
	StepPrepare: 5 * time.Second,
	StepFormat:  time.Second,
	StepStart:   time.Second,
	StepStop:    5 * time.Second,
	StepProbe:   time.Minute,
	StepGrow:    time.Minute,
}

// servicePlanner is a decision with the facts about the service.
type servicePlanner struct {
	*Decision
	ServiceFacts
	last   schema.ServiceReport // as published
	report schema.ServiceReport // of this round

	toFormat []string // the volume that is formatted next, if nothing else delays that
}

// PlanService adds the next step for the service, and sets Decision.ServiceHoldsRole.
func PlanService(d *Decision) {
	if d.Facts.Service == nil {
		return
	}
	p := servicePlanner{Decision: d, ServiceFacts: *d.Facts.Service}
	p.beginReport()
	if p.Template != "" && !p.StartRecorded { // else the service of former keys has to stop first
		p.followTemplate()
	} else {
		p.followKeys()
	}
	p.steerReservation()
	p.publish()
}

func (p *servicePlanner) followKeys() {
	p.forgetOldFailures()
	switch {
	case p.defersStop():
		p.setState(schema.ServiceStuck, p.StopObstacle)
	case p.mustStop(), p.isDormant():
		p.stop()
	case p.Facts.Closing:
		p.report = p.last // the next marsd continues
	default:
		p.run()
	}
	p.prepare()
	p.report.Active = p.isUp()
	p.ServiceHoldsRole = p.holdsRole()
}

// forgetOldFailures grants new attempts after each designation, after a rollback has changed the content, and when a
// full file system has space again.
func (p *servicePlanner) forgetOldFailures() {
	canReport := p.Fresh && p.Self.Member && !p.Facts.Fenced()
	redesignated := canReport && p.last.Designation != p.report.Designation
	rewound := p.Facts.Withheld && p.Failure.Step == StepStart
	hasSpaceAgain := p.last.State == schema.ServiceFailed && p.last.Full != "" && p.Health.Full == ""
	if (p.Failure.Step != "" || p.Paused) && (redesignated || rewound || hasSpaceAgain) {
		p.forget()
	}
}

func (p *servicePlanner) forget() {
	p.Emit(ForgetService{})
	p.Failure = ServiceFailure{}
	p.Paused = false
}

// prepare lets each member generate its units.
func (p *servicePlanner) prepare() {
	if !p.isPrepared() && !p.isOutdated() && !p.Facts.Closing {
		p.begin(StepPrepare, PrepareService{})
	}
}

// begin adds the action of a step, unless a step runs, the facts are outdated, or this step has just failed.
func (p *servicePlanner) begin(step ServiceStep, a Action) {
	pauses := p.Failure.Step == step && p.Failure.Age < retryPauses[step]
	if p.Fresh && p.Step == "" && !pauses {
		p.Emit(a)
		p.Step = step
	}
}

// isUp reports whether a part of the service runs, or a step uses the device.
func (p *servicePlanner) isUp() bool {
	return p.AnyUp || p.Step.UsesDevice()
}

// isEmpty reports whether a spec has nothing to start.
func isEmpty(spec service.Local) bool {
	spec.Held = nil
	return spec.IsZero()
}
