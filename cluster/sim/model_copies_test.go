package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file checks the number of copies. The other rules check that a replacement loses nothing.

// replacementTime is how long marsd may take for a replica after a wish of five seconds.
const replacementTime = time.Minute

// orderedCopies: set-copies has removed no replica, and has ordered the missing ones unless it says otherwise.
func orderedCopies(m *model, c *command) {
	if !c.undisturbed {
		return
	}
	t, hosts := c.on.storedTree(), map[string]bool{} // marsd may not have read the order yet
	for _, n := range m.w.nodes {
		if r, placed := schema.Placed.Of(res).Get(t).On(n.name); (placed && !r.Left) || schema.Disk.Of(res, n.name).Exists(t) {
			hosts[n.name] = true
		}
	}
	want, _ := strconv.Atoi(c.args[2])
	if len(hosts) < c.copies || (len(hosts) < want && !strings.Contains(c.text, "still lacks a copy")) {
		m.w.violation("copies", "%q has succeeded with %d copies, and the replicas are %v", c, c.copies, hosts)
	}
}

// expectMembers: the primary gets exactly this number of members.
func (m *model) expectMembers(want int) {
	members := func() []string { return symlinktree.Members(m.primary().snapshot(), res) }
	if !m.await(replacementTime, func() bool { return len(members()) == want }) {
		m.w.violation("copies", "the members are %v, want %d", members(), want)
	}
}

// lacksCopy reports whether marsd has to add a replica to a cluster without faults.
func (m *model) lacksCopy() bool {
	t := m.primary().snapshot()
	wanted := schema.WantedCopies.Of(res).Get(t)
	return wanted.ReplaceAfter > 0 && len(m.members()) < wanted.Copies && slices.ContainsFunc(m.w.nodes, func(n *node) bool {
		return !m.machines[n].removed && !n.isMember() && !m.drained(n) && !schema.Evacuated.Of(n.name).Get(t)
	})
}

// expectCaughtUp: the replica of a node gets the content of the device without a command.
func (m *model) expectCaughtUp(n *node) {
	if !m.await(2*replacementTime, func() bool {
		if !m.steady() || !n.isMember() || !allOn(n) || status.Unsynced(n.snapshot(), res, n.name) != nil {
			return false
		}
		have, err := n.readReplica()
		want := m.heads[m.primary()]
		return err == nil && have.layout.Same(want.layout) && m.difference(want.state, have) == ""
	}) {
		m.w.violation("copies", "%s does not catch up: %s", n.name, n.explain())
	}
}

// cutLine ends the traffic between two nodes. They still hear of each other through a third one.
func (m *model) cutLine(a, b *node) {
	m.disturb()
	m.faults++
	m.machines[b].isolated, m.mendNet = true, append(m.mendNet, m.w.beginFault(event{kind: cut, node: a.i, to: b.i}))
}

// cutDirection holds the packets from one node to another. Those in the other direction arrive.
func (m *model) cutDirection(from, to *node) {
	m.writeOnce()
	m.disturb()
	m.faults++
	m.machines[from].isolated, m.machines[to].isolated = true, true
	m.mendNet = append(m.mendNet, m.w.beginFault(event{kind: oneWay, node: from.i, to: to.i}))
}
