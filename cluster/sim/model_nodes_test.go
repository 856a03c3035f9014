package sim

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file checks the commands for nodes: failover --from, drain and failback.

// scope is what the model knew about all resources at the start of a command for nodes, or of apply.
type scope struct {
	nodes  []*node                        // that it names
	served map[symlinktree.Resource]*node // see model.servers
	spared []symlinktree.Resource         // it must not change them
	lost   map[*node]map[int64]string     // see model.lostWrites
}

// nodesOf returns the nodes of an argument NODES.
func (m *model) nodesOf(list string) []*node {
	return slices.DeleteFunc(slices.Clone(m.w.nodes), func(n *node) bool {
		return !slices.Contains(strings.Split(list, ","), n.name) && (list != "site="+n.site() || m.machines[n].removed)
	})
}

// namedNodes returns the nodes of a command for nodes.
func (m *model) namedNodes(c *command) []*node {
	return m.nodesOf(c.args[1+slices.IndexFunc(c.args[1:], func(arg string) bool { return arg[0] != '-' })])
}

func (c *command) failsOverNodes() bool { return c.args[0] == "failover" && c.has("--from") }

// anyTree reports whether match accepts the tree of a running node.
func (m *model) anyTree(match func(*symlinktree.Snapshot) bool) bool {
	return slices.ContainsFunc(m.w.nodes, func(n *node) bool { return n.snapshot() != nil && match(n.snapshot()) })
}

func (m *model) drained(n *node) bool {
	return m.anyTree(func(t *symlinktree.Snapshot) bool { return schema.Drained.Of(n.name).Get(t) })
}

// onlyStops reports whether each node with a fault is off.
func (m *model) onlyStops() bool {
	return len(m.mendNet) == 0 && !slices.ContainsFunc(m.w.nodes, func(n *node) bool { return m.faulty(n) && !m.machines[n].stopped })
}

// servers returns the primary of each resource, if that runs, and all running nodes know that it serves.
func (m *model) servers() map[symlinktree.Resource]*node {
	served := map[symlinktree.Resource]*node{}
	for _, n := range m.w.nodes {
		if n.snapshot() == nil {
			continue
		}
		for _, r := range symlinktree.Resources(n.snapshot()) {
			if !m.anyTree(func(t *symlinktree.Snapshot) bool {
				return !schema.Primary.Of(r).Is(t, n.name) || !schema.IsPrimary.Of(r, n.name).Get(t)
			}) {
				served[r] = n
			}
		}
	}
	return served
}

// beginForNodes notes the resources that a command has to leave alone: those that other nodes serve. For failback, the
// named nodes must never have had the role, and have to follow the primary.
func beginForNodes(m *model, c *command) {
	c.nodes, c.served = m.namedNodes(c), m.servers()
	for r, p := range c.served {
		if !slices.ContainsFunc(c.nodes, func(n *node) bool {
			return n == p || (c.args[0] == "failback" && (m.machines[n].designated[r] || (schema.Disk.Of(r, n.name).Exists(p.snapshot()) && !n.isLevel(r, p))))
		}) {
			c.spared = append(c.spared, r)
		}
	}
}

// isLevel reports whether a member runs, and has replayed a resource as far as its primary.
func (n *node) isLevel(r symlinktree.Resource, p *node) bool {
	t := n.snapshot()
	return t != nil && status.Unsynced(t, r, n.name) == nil && n.get(schema.Replay.Of(r, n.name).Path) == p.get(schema.Replay.Of(r, p.name).Path)
}

// observeDesignations notes which nodes have had which roles.
func (m *model) observeDesignations() {
	for _, n := range m.w.nodes {
		if t := n.snapshot(); t != nil {
			for _, r := range symlinktree.Resources(t) {
				if p := m.w.named(schema.Primary.Of(r).Get(t)); p != nil {
					m.machines[p].designated[r] = true
				}
			}
		}
	}
}

// changesOf returns the links of a resource that a command has written.
func (c *command) changesOf(r symlinktree.Resource) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.changed)), func(link string) bool { return schema.Find(link).Res != r })
}

// checkSpared: a command has written no link of a resource that it does not concern.
func (m *model) checkSpared(c *command) {
	for _, r := range c.spared {
		if !c.alone || m.follows(c.on) {
			return
		}
		m.demanded["spared resource"]++
		if len(c.changesOf(r)) > 0 {
			m.w.violation("spared", "%q does not concern %s, and has written %q: %s", c, r, c.changesOf(r), c.text)
		}
	}
}

// leftNodes: each role that the nodes had is served by another node.
func leftNodes(m *model, c *command) {
	if !c.alone || m.faults != c.faults || m.faulty(c.on) || m.follows(c.on) {
		return
	}
	t := c.on.storedTree()
	for _, r := range symlinktree.Resources(t) {
		p := m.w.named(schema.Primary.Of(r).Get(t))
		if _, moved := c.changed[schema.Primary.Of(r).Path]; slices.Contains(c.nodes, p) || (moved && (p == nil || !schema.IsPrimary.Of(r, p.name).Get(t))) {
			m.w.violation("done", "%q has succeeded, and no other node serves %s: %s", c, r, c.text)
		}
	}
}

// offTime is how long drained nodes stay off before the model looks for the effects. It outlasts each lease.
const offTime = 9 * time.Second

// switchOffDrained cuts the power of the nodes if their drain has just succeeded. That stops no resource and no user, and
// loses no write.
func (m *model) switchOffDrained() {
	c := m.awaitEnd(m.health.last)
	if c == nil || c.args[0] != "drain" || c.code != cli.ExitDone || !c.alone || m.faults != c.faults || !m.onlyStops() {
		return
	}
	for _, n := range c.nodes {
		if u := m.user(n); u != nil && !u.brief && !u.d.hidden.Load() && !m.faulty(n) {
			m.w.violation("drain", "%q has succeeded, and %s has a user", c, n.name)
		}
	}
	defer m.loadPrimary()()
	writers := slices.DeleteFunc(m.activeUsers(), func(u *user) bool { return u.brief || m.probe(u.d.n) != "writes" })
	for _, n := range c.nodes {
		m.breakMachine("power-off", n)
	}
	m.pass(offTime)
	m.demanded["switched off"]++
	for r := range c.served {
		if m.servers()[r] == nil {
			m.w.violation("drain", "%q has succeeded, and without these nodes none serves %s", c, r)
		}
	}
	if p := m.servers()[res]; p != nil && c.hadDevice && c.served[res] != nil && len(m.heads) == 1 && !c.head.leadsTo(m.heads[m.primary()]) {
		m.w.violation("drain", "%q has succeeded, and %s lacks %v", c, p.name, c.head)
	}
	for _, u := range writers {
		if got := m.probe(u.d.n); got != "writes" {
			m.w.violation("drain", "%q has succeeded, and without these nodes the user on %s %s", c, u.d.n.name, got)
		}
	}
	m.checkExcuses()
}

func beginFailback(m *model, c *command) {
	beginForNodes(m, c)
	c.lost = map[*node]map[int64]string{}
	for _, n := range c.nodes {
		if c.served[res] == m.latest {
			c.lost[n] = m.lostWrites(n)
		}
	}
}

// consistentReplica returns the content of the disks of a member, unless a sync has begun to replace it.
func (n *node) consistentReplica() (_ state, ok bool) {
	have, err := n.readReplica()
	return have, err == nil && n.isMember() && status.Unsynced(n.snapshot(), res, n.name) == nil
}

// lostWrites returns the written blocks of a replica that the branch of the newest device has never had, by address.
func (m *model) lostWrites(n *node) map[int64]string {
	have, ok := n.consistentReplica()
	if !ok {
		return nil
	}
	lost := map[int64]string{}
	for _, addr := range commonBlocks(have, have) {
		if block := have.block(addr); writeNumber(block) > 0 && !m.rotten[addr] {
			lost[addr] = block
		}
	}
	m.heads[m.latest].walk(map[*version]bool{}, func(v *version) bool {
		maps.DeleteFunc(lost, func(addr int64, block string) bool { return addr < int64(len(v.data)) && v.block(addr) == block })
		return true
	})
	return lost
}

// checkLostWrites: failback discards writes only with force or after an automatic takeover, and only after saving them.
func (m *model) checkLostWrites(c *command) {
	accepted := m.auto.last != 0 || m.pending(func(x *command) bool { return x.args[0] == "failback" && x.has("--force") }) != nil
	for _, n := range c.nodes {
		if len(c.lost[n]) == 0 || !c.alone || m.faulty(n) {
			continue
		}
		if len(m.lostWrites(n)) > 0 {
			m.demanded["kept branch"]++
			continue
		}
		m.demanded["saved branch"]++
		saved := n.discardedLogs()
		for _, block := range c.lost[n] {
			if !accepted || !bytes.Contains(saved, []byte(block)) {
				m.w.violation("failback", "%q has discarded %s on %s, and has saved %d bytes: %s", c, describeBlock(block), n.name, len(saved), c.text)
			}
		}
	}
}

// discardedLogs returns the content of all files with saved writes.
func (n *node) discardedLogs() (saved []byte) {
	for _, name := range n.list(root + "/" + res.Dir()) {
		if strings.HasPrefix(path.Base(name), "discarded-log-") {
			data, _ := n.files().ReadFile(name) // a file that cannot be read has no write
			saved = append(saved, data...)
		}
	}
	return saved
}

// failedBack: no node is drained any more, and none is left on another branch.
func failedBack(m *model, c *command) {
	for _, n := range c.nodes {
		if c.undisturbed && (schema.Drained.Of(n.name).Get(c.on.storedTree()) || (len(c.lost[n]) > 0 && len(m.lostWrites(n)) > 0)) {
			m.w.violation("done", "%q has succeeded, and %s is drained or on another branch: %s", c, n.name, c.text)
		}
	}
}

// canMoveRoles reports whether each resource is served, and has several members that are level with its primary.
func canMoveRoles(m *model, c *command) bool {
	t, served := c.on.snapshot(), m.servers()
	for _, r := range symlinktree.Resources(t) {
		members := symlinktree.Members(t, r)
		lags := func(name string) bool {
			return served[r] == nil || (r != res && !m.w.named(name).isLevel(r, served[r]))
		}
		if len(members) == 1 || slices.ContainsFunc(members, lags) {
			return false
		}
	}
	return !m.anyRemoved() && len(m.rotten) == 0
}

// canDrain: one node can be spared, unless the sync mode needs it.
func canDrain(m *model, c *command) bool {
	return canMoveRoles(m, c) && len(m.namedNodes(c)) == 1 && !slices.ContainsFunc(m.w.nodes, m.drained) && !m.primary().inModeSync()
}
