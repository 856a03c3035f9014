package cluster

import (
	"path/filepath"
	"slices"

	"mars/cluster/daemon"
	"mars/cluster/daemon/peers"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/worker"
	"mars/cluster/model/message"
	"mars/device"
	"mars/symlinktree"
)

// workerConfig returns the settings of the workers.
func (n *Node) workerConfig() worker.Config {
	c := &n.cfg
	return worker.Config{
		Node: c.Node, Root: c.Root, FS: c.FS, Now: c.Now, Log: n.log,
		Heartbeat: c.Heartbeat, AliveWindow: c.AliveWindow, Publish: c.Publish, Scan: c.Scan,
		RetryMin: c.RetryMin, RetryMax: c.RetryMax, FirstContact: c.FirstContact, StartAloneAfter: c.StartAloneAfter,
		SyncInterval: c.SyncInterval, EmergencyHold: c.EmergencyHold, WritebackAge: c.WritebackAge,
		DiskGracePeriod: c.DiskGracePeriod, DiskDeadline: c.DiskDeadline, NBDDeadTimeout: c.NBDDeadTimeout,
		BatchProgress: c.Publish == defaultPublish,
		Durability:    c.Durability, KernelLogs: c.LogFormat == LogKernel, IndexMemory: c.IndexMemory, SyncSizes: c.SyncSizes,
		ChecksumCache: c.ChecksumCache, Reserves: c.Reserves, Emergency: c.Emergency, Throttle: c.Throttle,
		SnapshotDir: c.SnapshotDir, SecretDir: filepath.Dir(c.SecretFile), DiscardZeroes: c.discardZeroes,
		BlockDevices: c.BlockDevices, FuseDevices: c.FuseDevices,
	}
}

// sharedParts returns the parts that the workers use. They exist when the node has opened its ports and services.
func (n *Node) sharedParts() worker.Shared {
	return worker.Shared{
		Tree: n.tree, LinkAges: n.linkAges, Peers: n.peers, Merger: n.merger, Auto: n.auto, Services: n.services,
		Exports: n.exports, Leftovers: n.leftovers, PageCache: n.pageCache,
		Space: n.space, SpaceMonitor: n.spaceMonitor, SnapshotRoom: n.snapshotRoom, LogSaver: n.logSaver,
		Node: workerNode{n},
	}
}

// workerNode implements worker.Node, whose methods must not become part of the public Node.
type workerNode struct{ *Node }

func (n workerNode) Links() *symlinktree.Snapshot { return n.links() }
func (n workerNode) Abandoned() bool              { return n.abandoned.Load() }
func (n workerNode) PublishFormerResources()      { n.status.PublishFormerResources() }

// rootConfig returns what the watch on the root directory gets of this node.
func (n *Node) rootConfig() daemon.RootWatchConfig {
	c := &n.cfg
	return daemon.RootWatchConfig{
		Root: c.Root, FS: c.FS, Log: n.log, DiskDeadline: c.DiskDeadline, Poll: c.Heartbeat,
		Peers: n.peers, Workers: n.workers, Spawn: n.wg.Go,
	}
}

// statusConfig returns what the publisher of the status gets of this node.
func (n *Node) statusConfig() daemon.StatusPublisherConfig {
	c := &n.cfg
	return daemon.StatusPublisherConfig{
		Node: c.Node, Root: c.Root, Build: c.Build, FS: c.FS, Now: c.Now, Log: n.log,
		Heartbeat: c.Heartbeat, MaxLinks: c.maxLinks(), AllowServices: c.AllowServices,
		BlockDevices: c.BlockDevices, FuseDevices: c.FuseDevices, SecretDir: filepath.Dir(c.SecretFile),
		Tree: n.tree, Messages: n.messages(), LinkAges: n.linkAges, Peers: n.peers, Workers: n.workers, RootWatch: n.root,
		PinOwnKey:     n.pinOwnKey,
		DefaultExport: func() string { return n.exports.DefaultInUse() }, // the exports are opened later
	}
}

// spaceConfig returns what the monitor of the free space gets of this node.
func (n *Node) spaceConfig() daemon.SpaceMonitorConfig {
	c := &n.cfg
	return daemon.SpaceMonitorConfig{
		Node: c.Node, Root: c.Root, FS: c.FS, Tree: n.tree, Log: n.log,
		Interval: c.SpaceInterval, Reserves: c.Reserves, Throttles: c.Throttle.StartPercent != 0,
		Space: n.space, SnapshotRoom: n.snapshotRoom, Workers: n.workers,
	}
}

// newHandler returns the handler of the data port.
func (n *Node) newHandler() *daemon.DataPort {
	return daemon.NewDataPort(daemon.DataPortConfig{
		Node: n.cfg.Node, Tree: n.tree, Peers: n.peers, Workers: n.workers, Auto: n.auto, Events: n.events,
		Poll: n.cfg.Publish, RootHangs: n.root.Hangs, AnswerNudge: n.status.AnswerNudge,
	})
}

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
		Links: n.links, HandsOver: n.HandsOver, Wake: n.workers.WakeAll, Spawn: n.wg.Go,
		FaultChanged: func() { n.root.PublishSilence() }, Duplicate: n.stopAsDuplicate,
		Resources: func() (list []symlinktree.Resource) {
			for _, w := range n.workers.All() {
				list = append(list, w.Res)
			}
			return list
		},
		CopiesFrom: func(peer string) bool {
			return slices.ContainsFunc(n.workers.All(), func(w *worker.Worker) bool { return w.Fetcher.Peer() == peer })
		},
	}
}

// mergeConfig returns what the merger gets of this node.
func (n *Node) mergeConfig() peers.MergerConfig {
	return peers.MergerConfig{
		Node: n.cfg.Node, Root: n.cfg.Root, FS: n.cfg.FS, Log: n.log, Tree: n.tree, Ages: n.linkAges, AliveWindow: n.cfg.AliveWindow,
		Signatures: n.signatures, MaxLinks: n.cfg.maxLinks(),
		Replica: func(r symlinktree.Resource) peers.MergeReplica {
			if w := n.workers.Get(r); w != nil {
				return mergeReplica{w.Replica}
			}
			return nil
		},
		HasOpenDisk: func() bool {
			return slices.ContainsFunc(n.workers.All(), func(w *worker.Worker) bool { return w.Engine() != nil })
		},
	}
}

// mergeReplica is the replica of a worker as peers.MergeReplica.
type mergeReplica struct{ *replica.Replica }

func (r mergeReplica) Open() bool { return r.Engine() != nil }

func (r mergeReplica) Mode() device.Mode {
	if eng := r.Engine(); eng != nil {
		return eng.Status().Mode
	}
	return device.Idle
}

// messages returns those about the node.
func (n *Node) messages() message.Board {
	return message.Board{Source: message.OfNode(n.cfg.Node), Tree: n.tree, Log: n.log, Now: n.cfg.Now}
}
