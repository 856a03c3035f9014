package status

import (
	"slices"

	"mars/cluster/internal/finding"
	"mars/cluster/internal/model/message"
)

// NodeFindings returns the conditions of the host that concern all its resources, except those of marsd itself.
func (c *Context) NodeFindings(n *NodeReport) []Finding {
	node := c.about("", c.Host)
	x := newFinder(node, &Report{Host: n.Host})
	x.leftCluster()
	if f := node.treeFinding(n.Host, "tree-unwritable", n.Host); f != nil && c.Contact(n.Host).Ended { // else it is the DaemonFinding
		x.Findings = append(x.Findings, *f)
	}
	if c.TreeFault(n.Host) == "" { // else the links about space are out of date
		x.space(n)
		x.inodes(n)
		finding.FindPools(x.Finder)
		finding.FindTargets(x.Finder)
		finding.FindEndedMemberships(x.Finder)
		finding.FindVoters(x.Finder, n.Voters)
		finding.FindOverdueDrains(x.Finder, n.Hosts)
		finding.FindUnfinishedCommands(x.Finder)
		finding.FindFailingDestinations(x.Finder)
	}
	for _, h := range n.Hosts { // a wrong clock and an old secret concern all nodes
		finding.FindOldSecret(x.Finder, h)
		source := message.OfNode(h)
		if text := source.Get(c.Tree, message.KeyClock).Text; text != "" && c.Alive(h) {
			x.Add("clock-off", source.Link(message.KeyClock), "text", text, "member", h)
		}
	}
	finding.FindRefusedNodes(x.Finder, n.Hosts)
	x.oneWayPeers(n.Hosts)
	x.broken(n.Broken)
	x.messages(n.Messages, func(key string) bool {
		brokenReported := key == message.KeyBroken && len(n.Broken) > 0
		return brokenReported || key == message.KeyClock || key == message.KeyTree || finding.IsAdmissionMessage(key)
	})
	return node.excuseDrained(publicFindings("", x.Findings...))
}

// notes explains the rights and duties of the host, and what limits its traffic. They are no problems.
func (c *Context) notes(n *NodeReport) (list []string) {
	x := &finding.Finder{View: c.view(), Host: c.Host}
	finding.FindRightsNotes(x)
	finding.FindEvacuationNotes(x)
	finding.FindProtectionNotes(x)
	finding.FindTargetNotes(x)
	findSaturations(x, n.Saturated)
	for _, f := range x.Findings {
		list = append(list, f.Problem+"; "+f.Effect)
	}
	return list
}

// DaemonFinding returns the condition of marsd on the host; nil if it is alive.
func (c *Context) DaemonFinding() *Finding {
	if f := c.about("", c.Host).daemonFinding(c.Host); f != nil {
		return &c.about("", c.Host).excuseDrained(publicFindings("", *f))[0]
	}
	return nil
}

// Problems returns the findings that are more than an explanation.
func Problems(list []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f Finding) bool { return f.Severity == Info })
}
