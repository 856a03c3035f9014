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
	if f := node.treeFinding(n.Host, CondTreeUnwritable, n.Host); f != nil && c.Contact(n.Host).Ended { // else it is the DaemonFinding
		x.Findings = append(x.Findings, *f)
	}
	if c.TreeFault(n.Host) == "" { // else the links about space are out of date
		x.space(n)
		x.inodes(n)
		findPools(x)
		findTargets(x)
		findEndedMemberships(x)
		findVoters(x, n.Voters)
		findOverdueDrains(x, n.Hosts)
		findUnfinishedCommands(x)
		findFailingDestinations(x)
	}
	for _, h := range n.Hosts { // a wrong clock and an old secret concern all nodes
		findOldSecret(x, h)
		source := message.OfNode(h)
		if text := source.Get(c.Tree, message.KeyClock).Text; text != "" && c.Alive(h) {
			x.Add(CondClockOff, source.Link(message.KeyClock), "text", text, "member", h)
		}
	}
	findRefusedNodes(x, n.Hosts)
	x.oneWayPeers(n.Hosts)
	x.broken(n.Broken)
	x.messages(n.Messages, func(key string) bool {
		brokenReported := key == message.KeyBroken && len(n.Broken) > 0
		return brokenReported || key == message.KeyClock || key == message.KeyTree || isAdmissionMessage(key)
	})
	return node.excuseDrained(x.Findings)
}

// notes explains the rights and duties of the host, and what limits its traffic. They are no problems.
func (c *Context) notes(n *NodeReport) (list []string) {
	x := &finder{Context: c, Res: c.Resource(), Host: c.Host}
	findRightsNotes(x)
	findEvacuationNotes(x)
	findProtectionNotes(x)
	findTargetNotes(x)
	findSaturations(x, n.Saturated)
	for _, f := range x.Findings {
		list = append(list, f.Problem+"; "+f.Effect)
	}
	return list
}

// DaemonFinding returns the condition of marsd on the host; nil if it is alive.
func (c *Context) DaemonFinding() *Finding {
	if f := c.about("", c.Host).daemonFinding(c.Host); f != nil {
		return &c.about("", c.Host).excuseDrained([]Finding{*f})[0]
	}
	return nil
}

// Problems returns the findings that are more than an explanation.
func Problems(list []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f Finding) bool { return f.Severity == Info })
}
