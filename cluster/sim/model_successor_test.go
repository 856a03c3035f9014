package sim

import (
	"fmt"
	"slices"
	"strings"

	"mars/internal/format/schema"
)

// This file checks that a primary in mode sync confirms nothing that its successor lacks.

// notePromises notes which primaries are in mode sync at the start of a takeover, and which ones an administrator releases.
func (m *model) notePromises(c *command) {
	otherMode := func(n *node) bool {
		return n.snapshot() != nil && !strings.HasPrefix(n.get(schema.SyncMode.Of(res).Path), "sync")
	}
	for _, n := range m.w.nodes {
		switch x, d := m.machines[n], m.device(n); {
		case d == nil, c.args[0] == "primary", c.args[0] == "failover" && c.on == n, c.setsSyncMode() && c.on.get(schema.Primary.Of(res).Path) == n.name:
			x.promised = nil
		case c.args[0] == "failover" && m.running() <= 1 && !slices.ContainsFunc(m.w.nodes, otherMode) && d.eng.Status().Confirm.Members > 0:
			x.promised = d
		}
	}
}

// checkSuccessor judges a successful FLUSH of a version. A member that is cut off with the primary can still confirm it.
func (m *model) checkSuccessor(d *modelDevice, flushed *version) {
	next := m.latest
	if m.machines[d.n].promised != d || m.device(d.n) != d || d.n.isDisklessClient() || next == d.n || m.device(next) == nil ||
		next.get(schema.Primary.Of(res).Path) != next.name || flushed.leadsTo(m.heads[next]) {
		return
	}
	if d.n.get(schema.Primary.Of(res).Path) == next.name || d.eng.Status().Confirm.Members == 0 {
		m.w.violation("sync-mode", "%s confirms %v, which its successor %s lacks", d.n.name, flushed, next.name)
	}
}

// syncFailover passes over a primary in mode sync whose user goes on, and changes the mode as failover advises.
func (d drawer) syncFailover(p, n string) string {
	return fmt.Sprintf("%s: set-sync-mode r sync 1\n%s\n%s\nfail-over %s\n%[4]s: set-sync-mode r async\n%s\nmend\n%s\nrelease %[1]s",
		p, d.pick("use "+p, "load "+p, d.write()), d.pick("isolate "+p, "isolate "+p, "one-way "+p+" "+n), n, d.write(), d.write())
}
