package status

import (
	"slices"

	"mars/cluster/model/message"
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
		FindPools(x.Finder)
		FindTargets(x.Finder)
		FindEndedMemberships(x.Finder)
		FindVoters(x.Finder, n.Voters)
		FindOverdueDrains(x.Finder, n.Hosts)
		FindUnfinishedCommands(x.Finder)
		FindFailingDestinations(x.Finder)
	}
	for _, h := range n.Hosts { // a wrong clock and an old secret concern all nodes
		FindOldSecret(x.Finder, h)
		source := message.OfNode(h)
		if text := source.Get(c.Tree, message.KeyClock).Text; text != "" && c.Alive(h) {
			x.Add("clock-off", source.Link(message.KeyClock), "text", text, "member", h)
		}
	}
	FindRefusedNodes(x.Finder, n.Hosts)
	x.oneWayPeers(n.Hosts)
	x.broken(n.Broken)
	x.messages(n.Messages, func(key string) bool {
		brokenReported := key == message.KeyBroken && len(n.Broken) > 0
		return brokenReported || key == message.KeyClock || key == message.KeyTree || IsAdmissionMessage(key)
	})
	return node.excuseDrained(publicFindings("", x.Findings...))
}

// notes explains the rights and duties of the host, and what limits its traffic. They are no problems.
func (c *Context) notes(n *NodeReport) (list []string) {
	x := &Finder{View: c.view(), Host: c.Host}
	FindRightsNotes(x)
	FindEvacuationNotes(x)
	FindProtectionNotes(x)
	FindTargetNotes(x)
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
