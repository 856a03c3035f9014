package status

import (
	"slices"

	"mars/cluster/internal/state/message"
)

// NodeFindings returns the conditions of the host that concern all its resources, except those of marsd itself.
func (c *Context) NodeFindings(n *NodeReport) []Finding {
	node := *c
	node.Res = ""
	x := &finder{c: &node, r: &Report{Host: n.Host, Messages: n.Messages}}
	x.leftCluster()
	if f := node.treeFinding(n.Host, "tree-unwritable", n.Host); f != nil && c.Contact(n.Host).Ended { // else it is the DaemonFinding
		x.findings = append(x.findings, *f)
	}
	if c.TreeFault(n.Host) == "" { // else the links about space are out of date
		x.space(n)
		x.inodes(n)
		x.pools()
	}
	for _, h := range n.Hosts { // a wrong clock and an old secret concern all nodes
		x.oldSecret(h)
		source := message.OfNode(h)
		if text := source.Get(c.Tree, message.KeyClock).Text; text != "" && c.Alive(h) {
			x.add("clock-off", source.Link(message.KeyClock), "text", text, "member", h)
		}
	}
	x.trust(n.Hosts)
	x.broken(n.Broken)
	for _, m := range n.Messages {
		if m.Level == "info" || m.Key == message.KeyBroken && len(n.Broken) > 0 {
			continue
		}
		if m.Key == message.KeyClock || m.Key == message.KeyTree || m.Key == message.KeyOldSecret || isTrustMessage(m.Key) {
			continue
		}
		f := x.add("message", x.source().Link(m.Key), "key", m.Key, "text", m.Text)
		if m.Level == "error" {
			f.worse(Critical)
		}
	}
	return x.findings
}

// DaemonFinding returns the condition of marsd on the host; nil if it is alive.
func (c *Context) DaemonFinding() *Finding {
	node := *c
	node.Res = ""
	return node.daemon(c.Host)
}

// Problems returns the findings that are more than an explanation.
func Problems(list []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f Finding) bool { return f.Severity == Info })
}
