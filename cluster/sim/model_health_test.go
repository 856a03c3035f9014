package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/exclusion"
	"mars/cluster/model/pool"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/symlinktree"
)

// This file decides when a cluster is healthy, so that nothing excuses a failure.

// condition is what the model expects of the cluster.
type condition int

const (
	troubled   condition = iota // it can need an administrator
	converging                  // it has to become healthy by itself
	healthy                     // replicas lag at most by the last writes
)

const (
	reconnectTime = 5 * time.Second // after a fault, until all nodes have contact again
	settleTime    = 30 * time.Second
)

// health is what the model knows about the cluster as a whole.
type health struct {
	condition  condition
	last       *command      // that has started last
	faults     int           // model.faults at faultAt
	faultAt    time.Duration // when the model has last seen a fault
	common     int           // index of the newest version that all replicas have had
	restFaults int           // model.faults when the cluster was at rest last
	restLast   *command      // last at that time
	toDraw     int           // commands that follow a drawn step "heal"
}

// noteHealth updates the condition, and returns why the cluster is not at rest; "" if it is.
func (m *model) noteHealth() string {
	h := &m.health
	if m.anyFault() || m.sabotaged() || m.renewal != nil || m.mendServer != nil || m.corruption != nil || h.faults != m.faults {
		h.condition, h.faults, h.faultAt = troubled, m.faults, m.w.now()
	}
	m.releasePointsInTime()
	if h.faultAt > 0 && m.w.now() < h.faultAt+reconnectTime {
		return "a fault has just existed"
	}
	if m.follows(m.primary()) {
		h.condition = troubled
		return "the role follows an opening"
	}
	for _, obstacle := range []func() string{m.limit, m.unhealthy, m.unfinished} {
		if why := obstacle(); why != "" {
			return why
		}
	}
	h.condition, h.common = healthy, m.heads[m.primary()].id
	h.restFaults, h.restLast = m.faults, h.last
	return ""
}

// limit describes a setting that holds a replica back; "" if there is none.
func (m *model) limit() string {
	for _, n := range m.members() {
		if lines := liftingCommands(n); lines != nil {
			return fmt.Sprintf("%s needs %q", n.name, lines)
		}
	}
	return ""
}

// hasCommandSnapshot reports whether a node can have the snapshot of a command. That of a killed one expires.
func (m *model) hasCommandSnapshot(n *node) bool {
	store := m.store(n)
	return store == nil || slices.ContainsFunc(store.List(), func(x snapshot.Info) bool { return x.Temporary && !snapshot.IsInternal(x.Name) })
}

// unfinished describes an order that is not carried out, or not known to all nodes; "" if there is none.
func (m *model) unfinished() string {
	var members []string
	for _, n := range m.members() {
		members = append(members, n.name)
	}
	for _, n := range m.members() {
		t := n.snapshot()
		if list := exclusion.Running(t, res); len(list) > 0 {
			return fmt.Sprintf("on %s, %s", n.name, list[0].Text)
		}
		if known := symlinktree.Members(t, res); !slices.Equal(known, members) || !schema.Primary.Of(res).Is(t, m.primary().name) {
			return fmt.Sprintf("%s knows the members %v and the primary %s", n.name, known, n.get(schema.Primary.Of(res).Path))
		}
		if m.hasCommandSnapshot(n) {
			return n.name + " has the snapshot of a killed command"
		}
		for _, r := range pool.Replicas(t, res) {
			if !slices.Contains(members, r.Host) && !m.machines[m.w.named(r.Host)].removed {
				return r.Host + " has not joined"
			} else if r.Replaces != "" && slices.Contains(members, r.Host) {
				return "the move to " + r.Host + " has not finished"
			}
		}
	}
	return ""
}

// awaitRest reports whether the cluster comes to rest without a command.
func (m *model) awaitRest() bool {
	return m.await(settleTime, func() bool { return m.noteHealth() == "" })
}

// checkSettles: after valid commands alone, the cluster needs no administrator.
func (m *model) checkSettles() {
	m.noteHealth()
	if m.health.condition != troubled && m.running() == 0 && !m.inUse() && !m.awaitRest() && !m.w.failed() {
		m.w.violation("settle", "the cluster was healthy, and does not come to rest after %q: %s", m.health.last, m.noteHealth())
	}
}

// finishOperations completes the operations that wait for their command. Then the cluster has to come to rest.
func (m *model) finishOperations() {
	m.await(settleTime, func() bool { return !slices.ContainsFunc(m.members(), m.hasCommandSnapshot) })
	p := m.primary()
	for _, op := range exclusion.Running(p.snapshot(), res) {
		var c *command
		if r, _ := schema.Placed.Of(res).Get(p.snapshot()).On(op.Host); op.Kind == exclusion.Move && r.Replaces != "" {
			c = m.endMove(r)
		} else if op.Kind == exclusion.AddVolume {
			c = m.run(p, 0, "remove-volume", string(res), op.Volume)
		} else {
			continue
		}
		if c.code != cli.ExitDone {
			m.w.violation("valid", "%s, and %q fails in a healthy cluster: %s", op.Text, c, c.text)
		}
		m.pass(time.Second)
		m.liftLimits() // protection moves along
	}
	for _, r := range pool.Replicas(m.primary().snapshot(), res) { // the old replica has left, and the last step is missing
		if r.Replaces != "" && slices.Contains(m.members(), m.w.named(r.Host)) && !m.w.failed() {
			m.require(m.primary(), "move", string(res), r.Replaces, r.Host)
		}
	}
	if !m.w.failed() && !m.awaitRest() {
		m.w.violation("liveness", "the replicas are equal, but %s", cmp.Or(m.noteHealth(), "not for long"))
	}
	m.checkPointsInTime()
	m.forgetExcuses()
}

// endMove repeats an unfinished move, or cancels one that cannot end: the new replica is gone, its past has a gap, or the
// old one can be the only right one.
func (m *model) endMove(r schema.PlacedReplica) *command {
	from, to := m.w.named(r.Replaces), m.w.named(r.Host)
	switch {
	case r.Left || m.machines[to].removed:
		return m.run(m.primary(), 0, "move", string(res), to.name, from.name, "--force")
	case m.machines[from].removed:
		return m.run(m.primary(), 0, "move", string(res), from.name, to.name, "--force")
	}
	c := m.run(from, 0, "move", string(res), from.name, to.name)
	if c.code == cli.ExitFailed && (len(m.rotten) > 0 || strings.Contains(c.text, "cancel the move, and begin it again")) {
		return m.run(to, 0, "move", string(res), to.name, from.name, "--force")
	}
	return c
}

// forgetExcuses: in a cluster at rest, no earlier command explains a change, and only one branch can continue.
func (m *model) forgetExcuses() {
	m.commands = nil
	maps.DeleteFunc(m.heads, func(n *node, _ *version) bool { return n != m.primary() })
	for _, n := range m.members() {
		if x := m.machines[n]; !x.corrupted && m.lostRecoveryWindow(n) == "" {
			x.mayLoseRecoveryWindow, x.invalidated = false, nil
		}
	}
}
