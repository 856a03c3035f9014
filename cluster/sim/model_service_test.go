package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	keys "mars/cluster/model/service"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// This file checks P30: the service runs on the primary, and nowhere else.

// serviceMutants has the scenario and the rule that notice each mistake of mutants.Product about services.
var serviceMutants = map[string]struct{ scenario, rule string }{
	"failed-stop-ignored":   {"service-handover", "P30-twice"},
	"failed-start-ignored":  {"service-handover", "P30-done"},
	"deposed-keeps-service": {"service-takeover", "P30-twice"},
	"address-never-expires": {"service-takeover", "P30-address"},
	"restart-ends-early":    {"service-dies-in-restart", "P30-address"},
	"service-circles":       {"service-fails", "P30-circle"},
	"units-before-address":  {"service-handover", "P30-order"},
	"brief-fault-counts":    {"service-network", "P30-brief"},
	"health-ignored":        {"service-network", "P30-silent"},
	"faulty-member-chosen":  {"service-network", "P30-circle"},
	"not-ready-is-dead":     {"service-not-ready", "P30-recovery"},
	"outage-stays-warning":  {"service-not-ready", "P30-outage"},
	"restart-has-no-limit":  {"service-not-ready", "P30-runs"},
}

const (
	// deposedStopTime is how long an old primary may need to stop its units once it has contact again.
	deposedStopTime = 15 * time.Second
	// trialTime is how long a member may need to give a service up, and to pass it on.
	trialTime = 15 * time.Second
	// startsPerTrial is the number of starts after which a member reports the service as failed.
	startsPerTrial = 3
)

// serviceModel is what the model knows about the service of the resource.
type serviceModel struct {
	faults     map[*node]string // not nil from the first sabotage until the service runs again
	failoverAt time.Duration    // when a takeover has last been under way
	excusedAt  time.Duration    // when the units have last run on one node at most, or had a reason not to
	starts     int              // at the step "note-starts"
}

func (m *model) sabotaged() bool { return m.app.faults != nil }

func (m *model) hasService() bool {
	t := m.primary().snapshot()
	return t != nil && keys.Follows(t, res)
}

func (n *node) runsUnits() bool  { return n.system.state().unitsUp }
func (n *node) hasAddress() bool { return n.system.state().hasAddress(n) }

// checkServiceOnce: only a takeover starts the service beside an old primary, which then stops it as soon as it can.
// With automatic failover, that one has lost the address before.
func (m *model) checkServiceOnce() {
	now := m.w.now()
	if m.pending(func(c *command) bool { return c.takesOver }) != nil || m.renewal != nil {
		m.app.failoverAt = now
	}
	wasPassedOver := func(n *node) bool { return n.system.state().upSince <= m.app.failoverAt || m.faulty(n) }
	cannotStop := func(n *node) bool { return m.faulty(n) || m.machines[n].removed || m.app.faults[n] == "stop" }
	running := lists.Filter(m.w.nodes, (*node).runsUnits)
	switch {
	case len(running) < 2:
		m.app.excusedAt = now
	case !slices.ContainsFunc(running, wasPassedOver):
		m.w.violation("P30-twice", "without a takeover, the units run on %s and %s", running[0].name, running[1].name)
	case slices.ContainsFunc(running, cannotStop):
		m.app.excusedAt = now
	case now > m.app.excusedAt+deposedStopTime:
		m.w.violation("P30-twice", "the units keep running on %s and %s, which both answer", running[0].name, running[1].name)
	}
	holders := lists.Filter(m.w.nodes, (*node).hasAddress)
	if len(holders) > 1 && m.auto.armed && !m.auto.manual {
		m.w.violation("P30-address", "%s and %s have the address", holders[0].name, holders[1].name)
	}
}

// whyServiceIsDown returns "" if the service runs on n, and no other node has a part of it.
func (m *model) whyServiceIsDown(n *node) string {
	t := n.snapshot()
	if t == nil || !n.runsUnits() {
		return "the units do not run on " + n.name
	}
	if want := keys.For(t, res, n.name).Address; n.system.state().address != want || n.hasAddress() != want.IsValid() {
		return fmt.Sprintf("%s does not have exactly the address %v", n.name, want)
	}
	for _, other := range m.w.nodes {
		if other != n && !m.faulty(other) && (other.system.state().started != nil || other.hasAddress()) {
			return "a part of the service is left on " + other.name
		}
	}
	return ""
}

// checkServiceMoved: after a command that has moved the role, or has rewound the device, the application runs.
func (m *model) checkServiceMoved(c *command) {
	movesRole := slices.Contains([]string{"primary", "failover", "drain", "failback"}, c.args[0]) && c.primary != m.primary()
	undisturbed := c.alone && c.faults == m.faults && !m.anyFault()
	if (!movesRole && c.args[0] != "rewind") || !undisturbed || !m.hasService() {
		return
	}
	m.demanded["moved service"]++
	if !m.primary().runsUnits() {
		m.w.violation("P30-done", "%q has succeeded, and the units do not run on %s", c, m.primary().name)
	}
}

// performService carries out a step "service WORD...".
func (m *model) performService(f []string) {
	switch f[0] {
	case "fault":
		for _, n := range m.nodesOf(f[2]) {
			m.sabotage(n, f[1])
		}
	case "mend":
		m.mendService()
	case "on":
		m.expectService(func() *node { return m.w.named(f[1]) })
	case "rests":
		m.checkFaultIsReported()
		m.checkRecoveryGoesOn(m.checkNoCircle)
		m.checkFaultIsReported()
		m.checkOutageIsCritical()
	case "brief":
		m.checkBriefFault(f[1])
	case "advice":
		m.followServiceAdvice(m.w.named(f[1]), f[2])
	case "shutdown":
		m.shutDown(m.w.named(f[1]))
	case "has-address":
		if !m.w.named(f[1]).hasAddress() {
			m.w.violation("must", "%s has lost the address", f[1])
		}
	case "note-starts":
		m.app.starts = m.countStarts()
	case "not-restarted":
		if m.countStarts() != m.app.starts || m.whyServiceIsDown(m.primary()) != "" {
			m.w.violation("must", "the service was interrupted: %s", m.whyServiceIsDown(m.primary()))
		}
	default:
		m.w.violation("scenario", "unknown step: service %v", f)
	}
}

func (m *model) sabotage(n *node, fault string) {
	if !m.sabotaged() {
		m.app.faults = map[*node]string{}
	}
	m.disturb()
	m.faults++
	m.app.faults[n] = fault
	n.system.setFault(fault)
}

// mendService ends the faults. A service that has failed for good still needs the advice, which checkServiceRecovers follows.
func (m *model) mendService() {
	for _, n := range m.w.nodes {
		n.system.setFault("")
	}
	clear(m.app.faults)
}

// settleService ends the faults, and lets marsd finish a move that they have caused.
func (m *model) settleService() {
	if !m.sabotaged() {
		return
	}
	m.mendService()
	m.pass(trialTime)
}

// checkServiceRecovers: in a healthy cluster the service runs, at the latest after the advice for its failure.
func (m *model) checkServiceRecovers() {
	if m.hasService() {
		if m.sabotaged() && m.primary().adviceFor("service-failed") != "" {
			m.followServiceAdvice(m.primary(), "service-failed")
		}
		m.expectService(m.primary)
	}
	m.app.faults = nil
}

func (m *model) expectService(on func() *node) {
	runs := func() bool {
		if m.whyServiceIsDown(on()) != "" {
			return false
		}
		state, _ := keys.StateOn(on().snapshot(), res, on().name)
		return state == schema.ServiceRunning
	}
	if !m.await(2*trialTime, runs) && !m.w.failed() {
		m.w.violation("P30-runs", "%s: %+v", m.whyServiceIsDown(on()), on().why().Reasons)
	}
}

func (m *model) countStarts() (sum int) {
	for _, n := range m.w.nodes {
		sum += n.system.countStarts()
	}
	return sum
}

// checkNoCircle: without a command and without another fault, each member tries a failing service once at most. A trial
// need not come as far as a start.
func (m *model) checkNoCircle() {
	before := lists.Map(m.w.nodes, func(n *node) int { return n.system.countStarts() })
	undisturbed := !m.anyFault() && m.running() == 0
	designations := map[symlinktree.Stamp]bool{}
	m.await(time.Duration(len(m.members())+1)*m.trialTime(), func() bool {
		if !undisturbed {
			return false
		}
		designations[schema.Primary.Of(res).Read(m.primary().snapshot()).Stamp] = true
		if moves := len(designations) - 1; moves > len(m.members()) {
			m.w.violation("P30-circle", "the primary role has moved %d times", moves)
		}
		for i, n := range m.w.nodes {
			if starts := n.system.countStarts() - before[i]; starts > startsPerTrial {
				m.w.violation("P30-circle", "%s has started the service %d times", n.name, starts)
			}
		}
		return false
	})
}

// adviceFor returns the action of a condition that marsadm why shows; "" if it does not show it.
func (n *node) adviceFor(condition string) string {
	for _, r := range n.why().Reasons {
		if r.Condition == condition {
			return r.Next
		}
	}
	return ""
}

// followServiceAdvice awaits a condition, removes its cause and types its action. Then the condition has to end.
func (m *model) followServiceAdvice(n *node, condition string) {
	shown := func() bool { return n.adviceFor(condition) != "" }
	if !m.await(keys.NotReadyLimit+trialTime, shown) {
		m.w.violation("must", "%s does not report %s: %+v", n.name, condition, n.why().Reasons)
		return
	}
	advice := n.adviceFor(condition)
	if condition != "service-paused" { // only its action may end that
		m.mendService()
	}
	if !strings.Contains(advice, "view --watch") {
		for _, s := range n.parseSteps(advice) {
			if c := m.run(s.on, 0, s.args...); c.code != cli.ExitDone {
				m.w.violation("advice", "%s advises %q, which fails: %s", condition, c, c.text)
			}
		}
	}
	if !m.await(trialTime, func() bool { return !shown() }) && !m.w.failed() {
		m.w.violation("advice", "%s stays after %q", condition, advice)
	}
}

// serviceForbids reports whether the manual lets a command be refused because of the service.
func (m *model) serviceForbids(c *command) bool {
	isLive := c.args[0] == "primary" && c.has("--live")
	needsDevice := c.args[0] == "open-device" && m.primary().system.state().mounted != nil
	return m.hasService() && (isLive || needsDevice)
}

// hasDeposedItself reports whether a primary with a service is without a lease. It does not wait to learn of a successor.
func (n *node) hasDeposedItself() bool {
	t := n.snapshot()
	return t != nil && keys.Follows(t, res) && schema.FailoverState.Of(res, n.name).Get(t).Fenced
}
