package cluster

import (
	"context"
	"log/slog"

	"mars/cluster/command/change"
	"mars/cluster/daemon/autorole"
	"mars/symlinktree"
)

func (n *Node) newAutoService() *autorole.Service {
	return autorole.New(autorole.Config{Node: n.cfg.Node, Tree: n.tree, FS: n.cfg.FS, Log: n.log,
		Peer: n.peers.Client, TreeFails: n.root.Fails, WakeAll: n.workers.WakeAll})
}

// runAutoService runs the service until the workers have ended, because their last requests need a lease.
func (n *Node) runAutoService(ctx context.Context) {
	running, cancel := context.WithCancel(context.Background())
	n.wg.Go(func() { n.auto.Run(running) })
	<-ctx.Done()
	if !n.abandoned.Load() {
		<-n.workersEnded
	}
	cancel()
}

// announceStop tells the standbys how long they have to wait for this node.
func (n *Node) announceStop() {
	if !n.abandoned.Load() {
		n.auto.AnnounceStop()
	}
}

// ApplyFailover writes the links of an automatic failover in a session of a command.
func (n workerNode) ApplyFailover(r symlinktree.Resource, log *slog.Logger, batch []change.Op) error {
	return n.commands(log).Session("auto-failover", r).Apply(batch)
}
