package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// This file kills marsadm. Then the repeated command has to complete the operation, or the opposite one to cancel it.

// resumable has the commands that can be repeated after a kill, with about half the number of their changes.
var resumable = map[string]float64{
	"create-resource": 16, "delete-resource": 40, "join-resource": 15, "leave-resource": 20, "move": 35,
	"invalidate": 12, "primary": 5, "resize": 3, "up": 2, "down": 2,
}

// cancellable has those of them that have an opposite.
var cancellable = []string{"create-resource", "delete-resource", "join-resource", "leave-resource", "move"}

// killSome lets some commands of a text be killed. Each change of a command can be its last one.
func (d drawer) killSome(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		f := strings.Fields(line)
		if len(f) < 2 || !strings.HasSuffix(f[0], ":") {
			continue
		}
		mean, hasOpposite := resumable[f[1]], slices.Contains(cancellable, f[1])
		at, pause := 1+int(d.rng.ExpFloat64()*cmp.Or(mean, 4)), d.pick("0s", "3s")
		switch x := d.rng.IntN(16); {
		case x == 0:
			lines[i] = fmt.Sprintf("kill-at %d %s", at, line)
		case x < 5 && mean > 0:
			lines[i] = fmt.Sprintf("repeat-at %d %s %s", at, pause, line)
		case x < 7 && hasOpposite:
			lines[i] = fmt.Sprintf("cancel-at %d %s %s", at, pause, line)
		}
	}
	return strings.Join(lines, "\n")
}

// accepted reports whether a command has passed its checks, and has changed its resource.
func (c *command) accepted() bool {
	for link := range c.changed {
		if isIntent(link, c.args[1]) {
			return true
		}
	}
	return false
}

// unhindered reports whether the cluster gets healthy soon, and has no user or setting that holds a command up.
func (m *model) unhindered() bool {
	held := func(n *node) bool {
		t := n.snapshot()
		return !allOn(n) || schema.ReplayDelay.Of(res, n.name).Get(t) > 0 || schema.Protect.Of(res, n.name).Get(t)
	}
	return !m.anyFault() && !m.inUse() && m.corruption == nil && !slices.ContainsFunc(m.members(), held) &&
		m.await(3*time.Second, func() bool { return m.unhealthy() == "" })
}

// require runs a command that has to succeed. It may time out twice, because a copy can be slow.
func (m *model) require(n *node, args ...string) (c *command) {
	for range 3 {
		if c = m.order(n, 0, args...); c.code != cli.ExitTimeout {
			break
		}
	}
	if c.code != cli.ExitDone {
		m.w.violation("unfinished", "%q ends with %d: %s", c, c.code, c.text)
	}
	return c
}

// kill runs a command until its at-th change, and lets a pause pass. The result is nil if the command has ended before.
// binding reports that it was accepted, and that nothing keeps it from ending.
func (m *model) kill(n *node, at int, pause time.Duration, args []string) (c *command, binding bool) {
	if slices.Contains([]string{"create-resource", "delete-resource", "leave-resource"}, args[0]) {
		binding = !m.anyFault() && m.running() == 0 && !m.inUse() && (m.renewal == nil || len(m.renewal.clients) == 0)
	} else {
		binding = m.unhindered()
	}
	kills := n.kills.Load()
	c = m.order(n, at, args...)
	if n.kills.Load() == kills {
		return nil, false
	}
	m.pass(pause)
	return c, binding && (c.accepted() || m.scenario.allValid)
}

// killAndRepeat is the step "repeat-at".
func (m *model) killAndRepeat(n *node, at int, pause time.Duration, args []string) {
	placed := schema.Placed.Of(res).Get(n.storedTree())
	c, binding := m.kill(n, at, pause, args)
	if c == nil {
		return
	} else if !binding {
		m.order(n, 0, args...)
		return
	}
	switch again := m.require(n, args...); args[0] {
	case "join-resource", "invalidate":
		m.expectReplica(n, true, c)
	case "leave-resource":
		m.expectReplica(n, false, c)
	case "move":
		m.expectReplica(m.w.named(args[2]), false, c)
		m.expectReplica(m.w.named(args[3]), true, c)
		if old, pooled := placed.On(args[2]); pooled && !strings.Contains(again.text, old.ID) {
			m.expectDeleted(old)
		}
	}
}

// killAndCancel is the step "cancel-at".
func (m *model) killAndCancel(n *node, at int, pause time.Duration, args []string) {
	disks := disksOf(n.storedTree(), n)
	c, binding := m.kill(n, at, pause, args)
	if !binding {
		return
	}
	switch r := string(res); {
	case args[0] == "create-resource" && m.renewal != nil:
		m.require(n, "delete-resource", r, "--force")
		m.expectReplica(n, false, c)
		m.renewal.creation = nil
	case args[0] == "delete-resource" && args[1] == r && m.renewal == nil:
		for _, o := range m.members() {
			m.require(o, "up", r)
			m.expectReplica(o, true, c)
		}
	case args[0] == "delete-resource" && args[1] == r: // it is decided, so marsd or the creation completes it
		m.renewal.deleted = true
	case args[0] == "join-resource" && c.has("--pool") && !m.await(5*time.Second, n.isMember): // marsd has no order
	case args[0] == "join-resource":
		m.run(n, 0, "down", r) // it need not be a member yet
		m.require(n, "leave-resource", r)
		m.expectReplica(n, false, c)
	case args[0] == "leave-resource" && m.steady() && len(disks) == len(m.heads[m.primary()].layout.Volumes()):
		join := []string{"join-resource", r, disks[volume.First]}
		for _, name := range slices.Sorted(maps.Keys(disks))[1:] {
			join = append(join, name+"="+disks[name])
		}
		m.require(n, join...)
		m.require(n, "up", r)
		m.expectReplica(n, true, c)
	case args[0] == "move":
		if target := m.w.named(args[3]); target.archives() { // only that node can hand the archive back
			n = target
		}
		m.require(n, slices.Concat([]string{"move", r, args[3], args[2]}, args[4:])...)
		m.expectReplica(m.w.named(args[3]), false, c)
		m.expectReplica(m.w.named(args[2]), true, c)
	}
}

// expectReplica: without a further command, a node gets an attached replica, or is no member.
func (m *model) expectReplica(n *node, want bool, killed *command) {
	reached := func() bool {
		t := n.snapshot()
		if want {
			return n.isMember() && allOn(n) && schema.IsAttached.Of(res, n.name).Get(t)
		}
		replaced := schema.WantedCopies.Of(res).Get(t).ReplaceAfter > 0 // marsd can choose the same node
		return replaced || (!n.isMember() && !schema.Replay.Of(res, n.name).Exists(t) && !schema.IsAttached.Of(res, n.name).Get(t))
	}
	if !m.w.failed() && !m.await(answerTime, reached) {
		m.w.violation("unfinished", "%q was killed, and the next command has left the replica on %s half done: %+v", killed, n.name, n.why().Reasons)
	}
}
