package sim

import (
	"path"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
)

// This file checks the wishes for a retention and an archive.

// keeping is what a member keeps.
type keeping struct {
	retention time.Duration
	archive   schema.ArchiveState
}

// provideSecretDir creates the directory for the named targets of a node.
func provideSecretDir(_ *model, c *command) {
	_ = c.on.files().MkdirAll(path.Dir(control.DefaultSecret)) // the command fails without it
}

// forcesPolicy reports whether a command may shorten a wish, and with it the settings of its own node.
func (c *command) forcesPolicy() bool {
	return c.has("--force") && (strings.HasSuffix(c.args[0], "-wish") || c.applies("retention") || c.applies("archive"))
}

// mayShorten reports whether a command may shorten or end the retention or the archive of a node.
func (c *command) mayShorten(n *node) bool {
	switch c.args[0] {
	case "move", "evacuate", "leave-resource", "leave-cluster", "delete-resource":
		return true
	}
	return c.on == n && (c.args[0] == "set-retention" || c.args[0] == "set-archive" || c.forcesPolicy())
}

// checkKeeping: only a command on a member shortens its past, protected or not, or shortens or redirects its archive.
func (m *model) checkKeeping() {
	for _, n := range m.w.nodes {
		x, t := m.machines[n], n.snapshot()
		if (t != nil && !n.isMember()) || m.pending(func(c *command) bool { return c.mayShorten(n) }) != nil {
			x.keeping = keeping{}
			continue
		} else if t == nil || m.renewal != nil || len(x.missed) > 0 || m.stalled(n) || !m.scenario.drawsCluster() {
			continue
		}
		was, now := x.keeping, keeping{n.retention(), schema.Archived.Of(res, n.name).Get(t)}
		if now.retention < was.retention || now.archive.Keep < was.archive.Keep || (was.archive.Name != "" && now.archive.Name != was.archive.Name) {
			m.w.violation("shortened", "without a command on %s, it keeps %+v instead of %+v", n.name, now, was)
		}
		x.keeping = now
	}
}

// policyTime is how long marsd may take for a wish. After a failed attempt it pauses.
const policyTime = 90 * time.Second

// checkPolicies: in a cluster at rest, each wish is met, or is a condition on each member. A condition is no excuse if no
// member has the setting, and one could begin.
func (m *model) checkPolicies() {
	t := m.primary().snapshot()
	if want := schema.WantedRetention.Of(res).Get(t); want.Keep > 0 {
		span := func(n *node) time.Duration { return snapshot.RecoveryWindowOf(m.store(n)).Timeline().Policy.Keep }
		m.checkPolicy("retention", func(n *node) bool { return span(n) >= want.Keep },
			slices.ContainsFunc(m.members(), func(n *node) bool { return span(n) > 0 }))
	}
	if want := schema.WantedArchive.Of(res).Get(t); want.Keep > 0 {
		hasTarget := func(n *node) bool { return schema.Target.Of(n.name, want.Target).Exists(t) }
		m.checkPolicy("archive", func(n *node) bool {
			a := schema.Archived.Of(res, n.name).Get(n.snapshot())
			return a.Keep >= want.Keep && (a.Name == "" || a.Name == want.Target)
		}, slices.ContainsFunc(m.members(), (*node).archives) || !slices.ContainsFunc(m.members(), hasTarget))
	}
}

func (m *model) checkPolicy(kind string, meets func(*node) bool, hindered bool) {
	conceals := func(n *node) bool {
		for _, r := range n.why().Reasons {
			if slices.Contains([]string{kind + "-unmet", "wish-differs"}, r.Condition) || (kind == "archive" && r.Condition == "target-missing") {
				return false
			}
		}
		return true
	}
	m.demanded["wish"]++
	for end := m.w.now() + policyTime; !m.w.failed(); m.pass(3 * time.Second) {
		if slices.ContainsFunc(m.members(), meets) || (hindered && !slices.ContainsFunc(m.members(), conceals)) {
			return
		} else if m.w.now() > end {
			m.w.violation("wish", "no member meets the wish for the %s, and the conditions are %+v", kind, m.primary().why().Reasons)
		}
	}
}

// canPolicy: a shorter wish needs force, and an archive needs a node with the target.
func canPolicy(_ *model, c *command) bool {
	t := c.on.snapshot()
	if c.args[0] == "set-retention-wish" {
		return c.has("1h") || c.has("--force")
	}
	return !schema.WantedArchive.Of(res).Exists(t) && schema.Target.Of(c.on.name, c.args[2]).Exists(t)
}

func (n *node) knowsPolicy() bool {
	return schema.WantedRetention.Of(res).Exists(n.snapshot()) || schema.WantedArchive.Of(res).Exists(n.snapshot())
}
