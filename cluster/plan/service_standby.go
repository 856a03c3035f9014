package plan

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/remote"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// This file moves a service that has failed for good, by a handover that loses no write.

// commandGrace is how long a failed service stays, so that the command that has moved it here can return the primary
// role.
const commandGrace = 3 * time.Second

// successor returns the member on which the service is tried next; "" if it stays.
func (p *servicePlanner) successor() string {
	if !p.hasGivenUp() || !p.mayPassRole() || !p.moveCanHelp() {
		return ""
	}
	return p.MemberStates().BestStandby(lists.Filter(p.candidates(), p.mayTry))
}

// mayTry reports whether a member has accepted the keys of the service, has not failed with them, and passes its health
// test. A member whose network has only just returned waits, because after the failure of a switch this node recovers,
// too.
func (p *servicePlanner) mayTry(host string) bool {
	report, ok := service.Answer(p.Tree, p.Res, host)
	if !ok || report.Failure != "" || report.Unfit != "" || report.Fault != "" || report.Settles || report.Active {
		return false
	}
	return !failover.Drained(p.Tree, host) || p.isAlive(host) // it may have been switched off a moment ago
}

func (p *servicePlanner) isAlive(member string) bool {
	return p.Facts.Alive[member] && !schema.Alive.Of(member).Is(p.Tree, false)
}

// candidates returns the standbys, and then the members that could replace them. Synchronous mode enrols only as many
// as it needs.
func (p *servicePlanner) candidates() []string {
	facts := p.Facts.Failover
	list := failover.StandbyNames(facts.Record.Standbys)
	if facts.Choice == nil {
		return list
	}
	named := facts.Choice.Settings.To
	for _, m := range facts.Choice.Members {
		keepsUp := m.Reported && m.Unfit == "" && max(m.Unheard, m.Lag) < facts.Record.Limits.After
		if keepsUp && (len(named) == 0 || slices.Contains(named, m.Node)) {
			list = append(list, m.Node)
		}
	}
	return list
}

// hasGivenUp reports whether this node has published a failure that still holds. So each successor knows of it.
func (p *servicePlanner) hasGivenUp() bool {
	isCurrent := p.last.Wish == p.report.Wish && p.last.Designation == p.report.Designation
	isRecent := p.Failure.Step == StepStart && p.Failure.Age < commandGrace
	return p.last.State == schema.ServiceFailed && isCurrent && !p.hasRecovered() && !isRecent
}

// hasRecovered reports whether the cause of a published failure is gone.
func (p *servicePlanner) hasRecovered() bool {
	onlyNetworkFailed := p.last.Failure == ""
	return !p.Health.Network.Lasts && (onlyNetworkFailed || (p.Fresh && p.works()))
}

// moveCanHelp is false for a full file system, which is as full on each member. A service that works is not stopped
// while a diskless client would keep the primary role here.
func (p *servicePlanner) moveCanHelp() bool {
	if p.works() {
		return len(remote.Attachments(p.Tree, p.Res)) == 0
	}
	return p.last.Full == "" || p.Health.Network.Lasts
}

// mayPassRole demands automatic failover. Only this replica may format a new volume, so that keeps the primary role
// here.
func (p *servicePlanner) mayPassRole() bool {
	facts := p.Facts.Failover
	holds := facts != nil && facts.Record.HeldBy(p.Facts.Node) && !facts.NoQuorum
	automatic := schema.AutoFailover.Of(p.Res).Get(p.Tree).Switch == schema.FailoverOn
	return holds && automatic && p.serves() && len(p.FormatDue) == 0 && service.Follows(p.Tree, p.Res)
}

// leaveFor stops the rest of the service, and designates a standby once the device is unused.
func (p *servicePlanner) leaveFor(standby string) {
	p.stopIn(StopEvicting)
	stopped := p.Fresh && p.report.State == schema.ServiceStopped
	unused := p.Facts.OpenCount == 0 && len(remote.Attachments(p.Tree, p.Res)) == 0
	if stopped && unused && !p.Busy {
		p.Preempt(PassRole{To: standby})
	}
	cause := p.last.Failure
	if p.Health.Network.Lasts {
		cause = p.Health.Network.Text
	}
	if p.report.State == schema.ServiceStuck {
		cause += "; it cannot move: " + p.report.Problem
	}
	p.setState(schema.ServiceFailed, cause)
}
