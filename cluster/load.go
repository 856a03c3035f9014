package cluster

import (
	"time"

	"mars/cluster/command/control"
	"mars/cluster/status"
	"mars/device"
	"mars/internal/sys/latency"
	"mars/internal/sys/pagecache"
	"mars/symlinktree"
)

// Load is what this node has done for a resource since its disk was opened.
type Load struct {
	device.Counters
	FetchedBytes int64 // of logs

	Serves          bool           // there is a device
	Writes, Flushes latency.Counts // latency of the answers to its clients: see nbd.Server.Latency
}

// Load returns the counts of a resource; ok is false while its disk is closed. Call it after Ready.
func (n *Node) Load(r symlinktree.Resource) (l Load, ok bool) {
	w := n.workers.Get(r)
	if w == nil {
		return l, false
	}
	eng := w.Engine()
	if eng == nil {
		return l, false
	}
	l.Counters, l.FetchedBytes = eng.Counters(), w.Fetcher.Bytes()
	l.Writes, l.Flushes, l.Serves = n.exports.NBD.Latency(string(r))
	return l, true
}

// ClockOffsets returns how far the clock of each reachable node was ahead of this node's when they last connected.
func (n *Node) ClockOffsets() map[string]time.Duration { return n.peers.ClockOffsets() }

// CacheUsage says how much a node does without the page cache, in bytes.
type CacheUsage struct {
	Buffers    int64 // memory that has recent logs
	DirectLog  int64 // written to logs past the page cache so far
	DirectDisk int64 // the same for disks
}

// CacheUsage returns how much memory the recent logs take, and how much was written past the page cache.
func (n *Node) CacheUsage() CacheUsage { return CacheUsage(pagecache.UsageOf(n.pageCache)) }

// StatusContext returns the inputs for one report about the node that has its tree on this machine.
func StatusContext(tree *symlinktree.Tree, node string) *status.Context {
	return control.StatusContext(tree, node).InForce()
}
