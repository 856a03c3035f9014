package plan

import (
	"cmp"
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/remote"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// run takes the service of the designated primary one step toward running.
func (p *servicePlanner) run() {
	p.adoptAddress()
	if to := p.successor(); to != "" {
		p.leaveFor(to)
		return
	}
	if p.isOutdated() {
		p.stop()
		return
	}
	if p.Failure.Step == StepStop { // that stop is not wanted any more
		p.forget()
	}
	switch failure := p.finalFailure(); {
	case p.Step == StepStop:
		p.setState(schema.ServiceStarting, "it has to stop first")
	case p.works():
		p.keepRunning()
	case !p.serves():
		p.setState(schema.ServiceStarting, "the device is not there yet")
	case p.Paused && p.Health.Defect() == "":
		p.pause()
	case failure != "":
		p.fail(failure)
	default:
		p.start()
	}
	p.failOnLostNetwork()
}

// adoptAddress lets the virtual IP of an earlier marsd follow the lease again, also if the service has failed, or if
// the spec has another virtual IP that the node cannot take.
func (p *servicePlanner) adoptAddress() {
	isLeft := p.TakenAddress.IsValid() && !p.HeldAddress.IsValid()
	if isLeft && p.Fresh && p.serves() {
		p.Emit(HoldAddress{Address: p.TakenAddress})
		p.HeldAddress = p.TakenAddress
	}
}

// serves reports whether this node is actual primary, and has all its devices.
func (p *servicePlanner) serves() bool {
	return p.Facts.Mode == ModeLogging && p.Facts.Exported && !p.Facts.Unexported
}

// finalFailure returns why no further start is tried; "" if one is.
func (p *servicePlanner) finalFailure() string {
	followsStart := p.Failure.Step == StepGrow || p.Failure.Step == StepProbe
	if p.Failure.Count >= MaxServiceAttempts && !followsStart {
		return p.Failure.Text
	}
	return p.report.Unfit
}

// fail leaves the mounts as they are, so that an administrator can repair the application.
func (p *servicePlanner) fail(cause string) {
	p.setState(schema.ServiceFailed, cause)
	p.report.Failure = p.report.Problem
}

func (p *servicePlanner) start() {
	if why := p.whyWaiting(); why != "" {
		p.setState(schema.ServiceStarting, why)
		return
	}
	p.setState(schema.ServiceStarting, p.Failure.Text)
	switch {
	case p.Busy, !p.isPrepared(): // a transition can be removing the device
	case len(p.FormatDue) > 0:
		p.format()
	case len(p.Reserved) == 0:
		p.begin(StepStart, p.startAction())
	}
}

// whyWaiting tells what keeps a serving primary from a format and from a start; "" if nothing does.
func (p *servicePlanner) whyWaiting() string {
	if other := p.predecessor(); other != "" {
		return "it has not stopped on " + other
	}
	if writer, ok := remote.Writer(p.Tree, p.Res); ok && writer.Host != p.Facts.Node {
		return "the device is open on " + writer.Host
	}
	if p.Facts.Remote != nil && p.Facts.Remote.Live.Running != nil {
		return "a live handover runs"
	}
	if p.LacksNetwork {
		return p.NetworkFault
	}
	if !p.DevicesReady {
		return "a block device is missing"
	}
	if len(p.Formatting) > 0 {
		return "mkfs runs on " + volume.DeviceName(p.Res, p.Formatting[0])
	}
	for _, name := range p.FormatDue {
		if slices.Contains(p.InUse, name) { // the client can have writes that the device has not seen yet
			return volume.DeviceName(p.Res, name) + " is not formatted while a client has it open"
		}
	}
	return ""
}

// predecessor returns another member that answers, and has yet to stop the service. A forced failover waits for none,
// because the units on a failed node may never stop.
func (p *servicePlanner) predecessor() string {
	tookOver := schema.AcceptLoss.Of(p.Res, p.Facts.Node).Read(p.Tree).Stamp > p.report.Designation
	if tookOver || p.StartRecorded {
		return ""
	}
	for _, m := range p.Members {
		answers := p.isAlive(m) && !failover.CanFence(p.Tree, m)
		if m != p.Facts.Node && answers && service.IsActive(p.Tree, p.Res, m) {
			return m
		}
	}
	return ""
}

// keepRunning takes a new virtual IP, and lets the file systems follow their volumes.
func (p *servicePlanner) keepRunning() {
	lacksAddress := p.lacksAddress()
	if p.serves() && p.Fresh && p.isPrepared() {
		if lacksAddress {
			p.Emit(HoldAddress{Address: p.Spec.Address})
		}
		p.followVolumes()
	}
	ranBefore := p.last.State == schema.ServiceRunning && p.last.Wish == p.report.Wish // as after a restart of marsd
	if !ranBefore && (lacksAddress || !p.StaysUp || p.Health.CheckPending) {
		p.setState(schema.ServiceStarting, cmp.Or(p.Health.Fault(), p.Failure.Text))
	} else {
		p.setState(schema.ServiceRunning, p.filesystemProblem())
		p.report.GrownTo = service.GrownTo(p.Tree, p.Res, p.Spec.Volumes, p.Grown)
	}
}
