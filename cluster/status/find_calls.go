package status

import (
	"slices"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
)

// oneWayPeers reports the nodes with which this one is connected in one direction only. The findings of a resource
// cover its members, but a node that cannot be called is not known as a member.
func (x *finder) oneWayPeers(hosts []string) {
	if x.Host != x.Node || x.Silent(x.Node) {
		return
	}
	for _, peer := range hosts {
		for _, way := range [][2]string{{x.Node, peer}, {peer, x.Node}} {
			l, oneWay := x.cannotCallBack(way[0], way[1])
			if oneWay && !x.sharesResource(peer) {
				x.addNotConnected(way[0], way[1], l)
			}
		}
	}
}

// cannotCallBack reports whether a connection fails at the network, although the opposite direction works.
func (c *Context) cannotCallBack(from, to string) (l connection, oneWay bool) {
	if from == to || message.OfNode(from).Get(c.Tree, message.KeyConnection+to).Text == "" {
		return l, false
	}
	l = c.checkConnection(from, to)
	if l.rejected || l.wrongSecret != "" || schema.Key.Of(to).Get(c.Tree).Revoked {
		return l, false
	}
	if from == c.Node && c.measured().contactsUs(to) {
		return l, l.broken || !c.Contact(to).Heard
	}
	bothRun := !c.Silent(from) && !c.Silent(to)
	return l, l.broken && bothRun && c.checkConnection(to, from).reason == ""
}

// sharesResource reports whether this node and a peer are members of one resource.
func (c *Context) sharesResource(peer string) bool {
	return slices.ContainsFunc(ResourcesOf(c.Tree, c.Node), func(res string) bool { return IsMember(c.Tree, res, peer) })
}
