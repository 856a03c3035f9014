package plan

import (
	"cmp"
	"fmt"

	"mars/internal/format/schema"
)

// This file tells what the results of the health tests mean.

// works reports whether the service runs, and needs no restart.
func (p *servicePlanner) works() bool {
	loops := p.Failure.Loops && p.Failure.Count >= MaxServiceAttempts
	return p.runs() && p.Health.Defect() == "" && !loops
}

// mayHang reports whether the units have failed or lack something, so that their stop may never finish.
func (p *servicePlanner) mayHang() bool {
	failsCheck := p.Health.Check.Text != "" && !p.Health.CheckPending
	return p.report.Failure != "" || failsCheck || p.Health.Filesystem.Text != "" || p.Health.Network.Lasts
}

// startAction restarts all parts after a failure. It only completes a start that an earlier marsd has left, because a
// database can be in its crash recovery.
func (p *servicePlanner) startAction() Action {
	hasFailed := p.Died != "" || p.Health.Defect() != "" || p.Failure.Step == StepStart
	cause := cmp.Or(p.Died, p.Health.Defect(), "its last start has failed")
	switch {
	case !p.StartRecorded || !hasFailed:
		return StartService{}
	case p.Health.Filesystem.Text != "": // only a new mount helps
		return RestartService{Mode: StopEvicting, Cause: cause}
	}
	return RestartService{Mode: StopBounded, Cause: cause}
}

// pause leaves a stopped unit to the administrator or the package that has stopped it.
func (p *servicePlanner) pause() {
	cause := fmt.Sprintf("the unit %s was stopped; marsd starts it after %.0f minutes", p.StoppedUnit, ServiceStopGracePeriod.Minutes())
	p.setState(schema.ServiceStarting, cause)
	p.report.Paused = true
}

// failOnLostNetwork lets the service move. Unlike fail, it records no failure, because the test of the network also
// shows on a secondary when the fault has ended.
func (p *servicePlanner) failOnLostNetwork() {
	if p.Health.Network.Lasts && p.report.State != schema.ServiceFailed {
		p.setState(schema.ServiceFailed, p.Health.Network.Text)
		p.report.Paused = false
	}
}

// fault returns the health test that this member fails at present; "" if it passes all.
func (p *servicePlanner) fault() string {
	var loop string
	if p.Failure.Loops && p.Failure.Count > 1 {
		loop = p.Failure.Text
	}
	return cmp.Or(p.Health.Fault(), loop)
}
