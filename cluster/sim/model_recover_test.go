package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/membership"
	"mars/cluster/status"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
)

// maxAdvice is how many pieces of advice have to lead to health.
const maxAdvice = 12

// heal ends the faults and the limits that the scenario has set, and follows marsadm why until the cluster is at rest.
func (m *model) heal() {
	m.checkSettles()
	m.settleService()
	m.repair()
	m.mend()
	m.setServerFault("")
	m.await(10*scenarioTimeout, func() bool { return m.running() == 0 })
	m.liftLimits()
	m.closeDevices()
	m.checkRejoined()
	for advised := 0; !m.await(12*time.Second, func() bool { return m.unhealthy() == "" }) && !m.w.failed(); advised++ {
		if advised == maxAdvice {
			m.w.violation("liveness", "the advice does not lead to health: %s", m.unhealthy())
		}
		m.followAdvice()
	}
	if !m.w.failed() {
		m.liftLimits() // without a primary, up has left the sync paused
		m.checkClosed()
		m.checkServiceRecovers()
		m.finishOperations()
		m.checkPolicies()
		m.checkExcuses()
	}
}

// recover heals the cluster. Then it opens the moments, and hands the role over.
func (m *model) recover() {
	m.w.note("STEP recover")
	m.heal()
	if m.w.failed() {
		return
	}
	m.checkStatesReleased()
	m.checkAssets()
	m.openPointsInTime()
	m.checkArchives()
	members := m.members()
	if c := m.run(members[len(m.versions)%len(members)], 0, "primary", string(res)); c.code != cli.ExitDone {
		m.w.violation("handover", "%q fails in a healthy cluster: %s", c, c.text)
	}
	m.checkKeptSnapshots()
}

// members returns the running nodes that know themselves as members.
func (m *model) members() []*node {
	return slices.DeleteFunc(slices.Clone(m.w.nodes), func(n *node) bool { return n.snapshot() == nil || !n.isMember() })
}

// liftLimits takes back the settings by which an administrator holds a replica back on purpose.
func (m *model) liftLimits() {
	for _, n := range m.members() {
		for _, line := range liftingCommands(n) {
			m.run(n, 0, strings.Fields(line)...)
		}
	}
}

// liftingCommands returns the commands that end the limits of a member.
func liftingCommands(n *node) (lines []string) {
	t := n.snapshot()
	if !allOn(n) {
		lines = append(lines, "up r")
	}
	if schema.ReplayDelay.Of(res, n.name).Get(t) > 0 {
		lines = append(lines, "set-replay-delay r 0")
	}
	if schema.Protect.Of(res, n.name).Get(t) {
		lines = append(lines, "set-protection r off")
	}
	for _, class := range []string{"log", "sync"} {
		if schema.ResourceTrafficLimit.Of(res, n.name, class).Get(t) > 0 {
			lines = append(lines, "set-resource-traffic-limit r "+class+" 0")
		}
	}
	return lines
}

// unhealthy describes why the cluster is not healthy; "" if it has one device, and all replicas are equal to that.
func (m *model) unhealthy() string {
	if !m.steady() {
		return "there is not exactly one device, or it changes"
	}
	p := m.primary()
	want, at := m.heads[p], p.get(schema.Replay.Of(res, p.name).Path)
	for _, n := range m.members() {
		t := n.snapshot()
		have, err := n.readReplica()
		switch {
		case err != nil:
			return fmt.Sprintf("%s: %v", n.name, err)
		case !schema.IsAttached.Of(res, n.name).Get(t):
			return n.name + " is detached"
		case status.Unsynced(t, res, n.name) != nil || n.get(schema.Replay.Of(res, n.name).Path) != at || p.get(schema.Replay.Of(res, n.name).Path) != at:
			return fmt.Sprintf("%s is at %s, and %s at %s: %v", n.name, n.get(schema.Replay.Of(res, n.name).Path), p.name, at, status.Unsynced(t, res, n.name))
		case !have.layout.Same(want.layout):
			return fmt.Sprintf("%s has the layout %v instead of %v", n.name, have.layout, want.layout)
		case m.difference(want.state, have) != "":
			return fmt.Sprintf("on %s %s", n.name, m.difference(want.state, have))
		case status.DetectSplit(t, string(res)).Found:
			return n.name + " reports a split brain"
		case schema.Rewinding.Of(res, n.name).Exists(t):
			return n.name + " is inside a rewind"
		}
	}
	for _, host := range membership.Beginners(p.snapshot(), res) {
		if schema.Device.Of(res, host).Exists(p.snapshot()) && !m.machines[m.w.named(host)].removed {
			return host + " has not finished joining"
		}
	}
	if m.lacksCopy() {
		return "a copy is missing"
	}
	return ""
}

// followAdvice runs the commands of the first advice that marsadm why gives on a member. Each has to be accepted.
func (m *model) followAdvice() {
	asked := map[*node]bool{}
	for _, n := range m.members() {
		if m.followAdviceOn(n, asked) {
			return
		}
	}
}

// onlyShows reports whether an advised command changes nothing.
func (s step) onlyShows() bool {
	return !slices.Contains(cli.ChangingCommands(), s.verb()) || slices.Contains(s.args, "--dry-run")
}

// followAdviceOn reports whether it has run an advice of a node, or of one to which that node refers.
func (m *model) followAdviceOn(n *node, asked map[*node]bool) bool {
	if asked[n] || !slices.Contains(m.members(), n) {
		return false
	}
	asked[n] = true
	for _, r := range n.why().Reasons {
		if strings.HasSuffix(r.Next, "apply FILE") { // its text came from the standard input
			continue
		}
		steps := n.parseSteps(r.Next)
		if len(steps) == 0 || slices.ContainsFunc(steps, step.onlyShows) {
			m.w.note("marsadm why on %s recommends %q: %s", n.name, r.Next, r.Text)
			if len(steps) == 1 && steps[0].verb() == "why" && m.followAdviceOn(steps[0].on, asked) {
				return true
			}
			continue
		}
		for _, s := range steps {
			for i := range s.args {
				s.args[i] = strings.Replace(s.args[i], "DISK", m.unique("/dev/advised"), 1)
			}
			if c := m.run(s.on, 0, s.args...); c.code == cli.ExitFailed {
				m.w.violation("advice", "%s: %s. It advises %q, which is refused: %s", n.name, r.Text, c, c.text)
			}
		}
		return true
	}
	return false
}
