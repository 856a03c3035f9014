package cluster

import (
	"cmp"

	"mars/cluster/daemon/events"
	"mars/cluster/status"
	"mars/device"
	"mars/internal/storage/eventlog"
	"mars/symlinktree"
)

// eventsConfig returns what package events gets of this node.
func (n *Node) eventsConfig() events.Config {
	c := &n.cfg
	return events.Config{
		Node: c.Node, Build: c.Build, FS: c.FS, Now: c.Now, Log: n.log, Interval: c.Heartbeat, Age: cmp.Or(c.EventsAge, eventlog.DefaultAge),
		DiskGracePeriod: c.DiskGracePeriod, DiskDeadline: cmp.Or(c.DiskDeadline, device.DefaultEngineConfig().DiskDeadline),
		Tree: n.tree, LinkAges: n.linkAges, Identity: n.id, Peers: n.peers, Queue: n.eventQueue,
		Status: n.eventsStatus,
	}
}

// eventsStatus does not read the lock file, which can still have the measurement of the previous marsd.
func (n *Node) eventsStatus(r symlinktree.Resource) *status.Context {
	commands := n.commands(n.log)
	commands.Env.Daemon = n.Daemon
	return commands.Session("events", r).Status()
}

// Daemon returns the facts that marsadm reads from the lock file of this node.
func (n *Node) Daemon() *status.Daemon {
	measured := n.root.Measure()
	return &status.Daemon{Locked: true, Measured: &measured, TreeFault: measured.TreeFault}
}

// closeEvents records the end of this marsd, unless it has to end like a killed process.
func (n *Node) closeEvents() {
	if n.abandoned.Load() {
		n.events.Abandon()
		return
	}
	n.events.Close(n.HandsOver())
}
