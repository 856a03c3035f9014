package plan

import (
	"slices"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// mustStop reports whether the service must not run on this node. A designated primary that does not serve yet keeps
// what an earlier marsd has started.
func (p *servicePlanner) mustStop() bool {
	isMember := p.Self.Member && !p.Expelled && !p.Facts.Unconfirmed
	keepsRole := isMember && p.Self.Attach && p.Primary == p.Facts.Node && !p.hasLostRole()
	deviceEnds := p.DeviceEnds || p.Facts.Withheld || p.Facts.LogState == LogLost
	return !keepsRole || deviceEnds || p.machineStops() || isEmpty(p.Spec)
}

// defersStop reports whether the application keeps running after a demotion, because its mount could not be removed.
// The command then takes the demotion back, and no client notices.
func (p *servicePlanner) defersStop() bool {
	isPlanned := p.Primary == symlinktree.NoHost && !p.hasLostRole() && !p.machineStops() && !p.Facts.Closing
	return p.StopObstacle != "" && isPlanned && p.Step == "" && p.serves()
}

func (p *servicePlanner) machineStops() bool {
	return p.ShutsDown || (p.Facts.Failover != nil && p.Facts.Failover.ShutsDown)
}

// hasLostRole reports whether another member may have been promoted, so that the device answers no request any more.
func (p *servicePlanner) hasLostRole() bool {
	if p.Facts.Deposed || p.Facts.Fenced() {
		return true
	}
	if p.Facts.Failover == nil || p.Facts.Mode == ModeLogging || !p.StartRecorded {
		return false
	}
	// The service has outlasted an earlier marsd.
	record := p.Facts.Failover.Record
	hasSuccessor := record.Active() && record.Holder != p.Facts.Node
	return hasSuccessor || schema.FailoverState.Of(p.Res, p.Facts.Node).Get(p.Tree).Fenced
}

// stop takes the next step in stopping the service. A failed one may never finish its stop, so that has a deadline.
// Once another member waits to start it, no user of a mount may keep it down.
func (p *servicePlanner) stop() {
	switch {
	case p.report.Failure != "" && p.isReplaced():
		p.stopIn(StopEvicting)
	case p.mayHang():
		p.stopIn(StopBounded)
	default:
		p.stopIn(StopOrderly)
	}
}

func (p *servicePlanner) stopIn(mode StopMode) {
	if !p.isUp() && !p.StartRecorded {
		p.setState(schema.ServiceStopped, "")
		return
	}
	force := p.hasLostRole()
	if force {
		mode = StopFencing
	} else {
		p.yieldAddress()
	}
	interrupts := p.Step == StepStart || (force && p.Step != "") // a format is never repeated, so it may end first
	if interrupts {
		p.Emit(StopService{Mode: mode})
		p.Step = StepStop
	} else {
		p.begin(StepStop, StopService{Mode: mode})
	}
	if p.Failure.Step == StepStop {
		p.setState(schema.ServiceStuck, p.Failure.Text)
	} else {
		p.setState(schema.ServiceStopping, "")
	}
}

// isReplaced reports whether another member is the designated primary.
func (p *servicePlanner) isReplaced() bool {
	return p.Primary != p.Facts.Node && slices.Contains(p.Members, p.Primary)
}

// yieldAddress drops the virtual IP as soon as another member is designated. After a forced failover, that member does
// not wait for the units of this node.
func (p *servicePlanner) yieldAddress() {
	hasAddress := p.HeldAddress.IsValid() || (p.Fresh && p.TakenAddress.IsValid())
	if p.isReplaced() && hasAddress {
		p.Emit(DropAddress{})
	}
}

// holdsRole reports whether this node has to keep its device, because the service can still need it.
func (p *servicePlanner) holdsRole() bool {
	switch {
	case p.hasLostRole():
		return false
	case p.Facts.Closing:
		return p.report.State == schema.ServiceStopping && p.mustStop()
	}
	return p.isUp() || len(p.Formatting) > 0 || !p.Fresh
}

// serviceIsStopping reports whether it is worth waiting for a service that has to stop: it is up, and no attempt has failed.
func serviceIsStopping(d *Decision) bool {
	return d.ServiceHoldsRole && d.Facts.Service.Failure.Step != StepStop
}

// serviceHoldsBlockDevice reports whether the service can be using a block device that is due for removal. The kernel lists no
// user while it mounts or unmounts a file system, so each step counts.
func serviceHoldsBlockDevice(d *Decision) bool {
	f := d.Facts.Service
	if f == nil {
		return false
	}
	hasFormerMount := f.Mounted && len(f.Spec.Volumes) == 0
	return hasFormerMount || f.Step.UsesDevice()
}
