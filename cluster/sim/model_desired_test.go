package sim

import (
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file checks apply, export and restore --all.

// applies reports whether a command is apply with a file that has a key.
func (c *command) applies(key string) bool {
	return c.args[0] == "apply" && slices.ContainsFunc(c.args, func(word string) bool { return strings.TrimPrefix(word, "{") == key+":" })
}

func (c *command) setsSyncMode() bool { return c.args[0] == "set-sync-mode" || c.applies("sync-mode") }

// beginApply notes the resources that the file does not name.
func beginApply(m *model, c *command) {
	for r := range m.servers() {
		if c.applies("resources") && !c.applies(string(r)) {
			c.spared = append(c.spared, r)
		}
	}
}

// exportFile returns the output of marsadm export without its warnings.
func (n *node) exportFile() string {
	code, text := n.marsadm(time.Second, "export")
	if code != cli.ExitDone {
		n.w.violation("export", "export fails on %s: %s", n.name, text)
	}
	text, _, _ = strings.Cut(text, "WARNING")
	return strings.TrimSpace(text)
}

// reapply applies the export of one node on another one. That succeeds, and writes no intent.
func (m *model) reapply(from, to *node) {
	if m.running() > 0 || !m.onlyStops() || m.faulty(from) || m.faulty(to) {
		return
	}
	m.pass(reconnectTime) // both get the last changes
	t := to.snapshot()
	if slices.ContainsFunc(symlinktree.Resources(t), func(r symlinktree.Resource) bool { return schema.Unconfigured.Of(r).Exists(t) }) {
		return // apply completes a killed creation
	}
	file := from.exportFile()
	c := m.run(to, 0, "apply", "-", "<", file)
	intents := slices.DeleteFunc(slices.Sorted(maps.Keys(c.changed)), func(link string) bool {
		return schema.Find(link).Res == "" && link != schema.Voters.Path && link != schema.NewResources.Path
	})
	m.demanded["applied export"]++
	if c.alone && (c.code != cli.ExitDone || len(intents) > 0 || to.exportFile() != file) {
		m.w.violation("export", "%q ends with %d, and has written %q: %s", c, c.code, intents, c.text)
	}
}

// restoreAll backs up a clone with its own settings, and deletes it. Then restore --all on n, repeated after a kill at
// its killAt-th change, has to bring back the content and the export.
func (m *model) restoreAll(n *node, killAt int) {
	p, nodes := m.primary(), m.withPool()
	if m.noteHealth() != "" || m.inUse() || len(m.rotten) > 0 || len(nodes) < 2 || !slices.Contains(nodes, p) || !slices.Contains(nodes, n) {
		return
	}
	name := m.unique("k")
	target, r := serverMount+"/"+name, symlinktree.Resource(name)
	m.require(p, "clone", string(res), name)
	m.require(p, "apply", "-", "<", "{resources: {"+name+": {copies: 2, verify-interval: 3d, retention: 2h}}}")
	m.require(p, "backup", name, target)
	file := p.exportFile()
	m.require(p, "delete-resource", name, "--force")
	m.pass(reconnectTime)
	if killAt > 0 {
		m.run(n, killAt, "restore", target, "--all")
	}
	c := m.require(n, "restore", target, "--all")
	m.demanded["restored cluster"]++
	if n.exportFile() != file || len(c.changesOf(res)) > 0 {
		m.w.violation("restore-all", "%q has written %q, and the export is\n%s\ninstead of\n%s", c, c.changesOf(res), n.exportFile(), file)
	}
	for _, host := range symlinktree.Members(n.snapshot(), r) {
		have, err := m.w.named(host).readReplicaOf(r)
		if err == nil && m.misrestore != nil {
			m.misrestore(&have)
		}
		if err != nil || !m.isCloneOf(have, c.head.state) {
			m.w.violation("restore-all", "after %q the replica on %s lacks the stored content: %v", c, host, err)
		}
	}
	m.require(n, "delete-resource", name, "--force")
}
