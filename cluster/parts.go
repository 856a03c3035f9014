package cluster

import (
	"slices"

	"mars/cluster/internal/daemon/merge"
	"mars/cluster/internal/daemon/peers"
	"mars/cluster/local"
	"mars/device"
	"mars/symlinktree"
)

// peersConfig returns what package peers gets of this node.
func (n *Node) peersConfig() peers.Config {
	c := &n.cfg
	conn := c.Transport
	conn.Log = n.log
	if conn.Dial == nil {
		conn.Dial = c.Network.Dial
	}
	return peers.Config{
		Node: c.Node, Bind: c.Bind, Version: Version,
		Heartbeat: c.Heartbeat, AliveWindow: c.AliveWindow, AntiEntropy: c.AntiEntropy,
		RetryMin: c.RetryMin, RetryMax: c.RetryMax, FirstContact: c.FirstContact,
		FS: c.FS, Now: c.Now, Log: n.log, Network: c.Network, Transport: conn,
		Links: n.links, HandsOver: n.HandsOver, Wake: n.wakeAll, Spawn: n.wg.Go,
		FaultChanged: n.publishSilence, Duplicate: n.stopAsDuplicate,
		Resources: func() (list []symlinktree.Resource) {
			for _, w := range n.allWorkers() {
				list = append(list, w.Res)
			}
			return list
		},
		CopiesFrom: func(peer string) bool {
			return slices.ContainsFunc(n.allWorkers(), func(w *worker) bool { return w.fetch.Peer() == peer })
		},
	}
}

// mergeConfig returns what package merge gets of this node.
func (n *Node) mergeConfig() merge.Config {
	return merge.Config{
		Node: n.cfg.Node, Root: n.cfg.Root, FS: n.cfg.FS, Log: n.log, Tree: n.tree, Ages: n.linkAges, AliveWindow: n.cfg.AliveWindow,
		Signatures: n.signatures, MaxLinks: n.cfg.maxLinks(),
		Replica: func(r symlinktree.Resource) merge.Replica {
			if w := n.worker(r); w != nil {
				return mergeReplica{w.Replica}
			}
			return nil
		},
		HasOpenDisk: func() bool {
			return slices.ContainsFunc(n.allWorkers(), func(w *worker) bool { return w.Engine() != nil })
		},
	}
}

// mergeReplica is the replica of a worker as merge.Replica.
type mergeReplica struct{ *local.Replica }

func (r mergeReplica) Open() bool { return r.Engine() != nil }

func (r mergeReplica) Mode() device.Mode {
	if eng := r.Engine(); eng != nil {
		return eng.Status().Mode
	}
	return device.Idle
}
