package sim

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	keys "mars/cluster/model/service"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// This file checks the rest of P30: a brief fault moves nothing, and a lasting one is a problem.

// healthFaults are those that only a health test or systemd shows. Unlike "hangs", "dead" stays after a restart.
var healthFaults = []string{"carrier", "network", "filesystem", "full", "hangs", "loops", "stopped", "dead", "not-ready"}

// slowTrialTime replaces trialTime if each of the three failures of a trial has to last first.
const slowTrialTime = time.Minute

func (m *model) trialTime() time.Duration {
	for _, fault := range m.app.faults {
		if fault == "hangs" || fault == "dead" || fault == "filesystem" {
			return slowTrialTime
		}
	}
	return trialTime
}

// isQuiet reports whether only the faults of the service can change anything.
func (m *model) isQuiet() bool {
	return !m.anyFault() && !m.anyDiskFailure() && m.running() == 0 && m.hasService()
}

// checkBriefFault: a fault that ends before the time of the setting after neither restarts nor moves the service.
func (m *model) checkBriefFault(fault string) {
	primary := m.primary()
	if !m.isQuiet() || m.sabotaged() || m.whyServiceIsDown(primary) != "" {
		return
	}
	if state, _ := keys.StateOn(primary.snapshot(), res, primary.name); state != schema.ServiceRunning {
		return
	}
	starts := m.countStarts()
	m.sabotage(primary, fault)
	m.pass(failover.Limits(primary.snapshot(), res).After - time.Second)
	m.settleService()
	m.app.faults = nil
	m.demanded["brief fault"]++
	if m.countStarts() != starts || m.primary() != primary {
		m.w.violation("P30-brief", "a brief fault %q on %s has interrupted the service", fault, primary.name)
	}
}

// hasServiceFault reports whether a node has a fault that harms the declared service, or would do so there.
func (m *model) hasServiceFault(n *node) bool {
	spec := keys.For(m.primary().snapshot(), res, n.name)
	isPrimary := n == m.primary()
	switch m.app.faults[n] {
	case "carrier", "network":
		return spec.Address.IsValid()
	case "filesystem", "full":
		return isPrimary && len(spec.Volumes) > 0
	case "hangs", "dead", "not-ready":
		return isPrimary && spec.Check.Name != ""
	case "stopped":
		return n.system.state().stopped
	case "loops", "dies":
		return isPrimary
	}
	return false
}

func (n *node) reportsService() bool {
	for _, reason := range n.why().Reasons {
		if status.IsAboutService(reason.Condition) {
			return true
		}
	}
	return false
}

// checkFaultIsReported: beside a lasting fault of the service, the primary has a problem about that.
func (m *model) checkFaultIsReported() {
	isConcealed := func() bool {
		return m.isQuiet() && slices.ContainsFunc(m.members(), m.hasServiceFault) && !m.primary().reportsService()
	}
	m.demanded["reported fault"]++
	if !m.await(trialTime, func() bool { return !isConcealed() }) && !m.w.failed() {
		m.w.violation("P30-silent", "%s reports no problem of the service beside %v", m.primary().name, m.app.faults[m.primary()])
	}
}

// checkOutageIsCritical: a health check that keeps failing on the primary is critical, also while marsd only waits.
func (m *model) checkOutageIsCritical() {
	isPlayedDown := func() bool {
		primary := m.primary()
		neverPasses := m.app.faults[primary] == "dead" || m.app.faults[primary] == "not-ready"
		isCritical := primary.adviceFor("service-not-ready") != "" || primary.adviceFor("service-failed") != ""
		return m.isQuiet() && neverPasses && m.hasServiceFault(primary) && !isCritical
	}
	if !m.await(keys.NotReadyLimit+trialTime, func() bool { return !isPlayedDown() }) && !m.w.failed() {
		m.w.violation("P30-outage", "%s reports nothing critical beside %v", m.primary().name, m.app.faults[m.primary()])
	}
}

// checkRecoveryGoesOn: while time passes, an application that is only not ready is neither restarted nor moved.
func (m *model) checkRecoveryGoesOn(passTime func()) {
	primary := m.primary()
	recovers := m.isQuiet() && len(m.app.faults) == 1 && m.app.faults[primary] == "not-ready" && m.whyServiceIsDown(primary) == ""
	starts := m.countStarts()
	passTime()
	if recovers && (m.countStarts() != starts || m.primary() != primary) {
		m.w.violation("P30-recovery", "the service was interrupted on %s while it was not ready", primary.name)
	}
}
