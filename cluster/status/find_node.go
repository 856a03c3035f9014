package status

import (
	"slices"
	"strings"

	"mars/internal/oldsecret"
	"mars/internal/treefault"
	"mars/symlinktree"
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
	}
	for _, h := range n.Hosts { // a wrong clock and an old secret concern all nodes
		x.oldSecret(h)
		link := symlinktree.ActualPath(h, symlinktree.ClockMessage)
		if text := MessageText(c.Tree, link); text != "" && c.Alive(h) {
			x.add("clock-off", link, "text", text, "member", h)
		}
	}
	x.broken(n.Broken)
	for _, m := range n.Messages {
		if m.Level == "info" || m.Key == brokenMessage && len(n.Broken) > 0 {
			continue
		}
		if m.Key == strings.TrimPrefix(symlinktree.ClockMessage, "msg-") || m.Key == treefault.Key || m.Key == oldsecret.Key {
			continue
		}
		f := x.add("message", symlinktree.ActualPath(n.Host, "msg-"+m.Key), "key", m.Key, "text", m.Text)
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
