package cluster

import (
	"cmp"

	"mars/cluster/daemon/events"
	"mars/cluster/status"
	"mars/internal/storage/eventlog"
	"mars/symlinktree"
)

// eventsConfig returns what package events gets of this node.
func (n *Node) eventsConfig() events.Config {
	c := &n.cfg
	return events.Config{
		Node: c.Node, Build: c.Build, FS: c.FS, Now: c.Now, Log: n.log, Interval: c.Heartbeat, Age: cmp.Or(c.EventsAge, eventlog.DefaultAge),
		Tree: n.tree, LinkAges: n.linkAges, Identity: n.id, Peers: n.peers, Queue: n.eventQueue,
		Status: func(r symlinktree.Resource) *status.Context { return n.commands(n.log).Session("events", r).Status() },
	}
}

// closeEvents records the end of this marsd, unless it has to end like a killed process.
func (n *Node) closeEvents() {
	if n.abandoned.Load() {
		n.events.Abandon()
		return
	}
	n.events.Close(n.HandsOver())
}
