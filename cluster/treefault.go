package cluster

import (
	"cmp"
	"context"
	"sync"
	"time"

	"mars/cluster/internal/model/message"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/stuck"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// A node whose /mars fails or hangs can neither store a designation nor publish a demotion. It reads the designations
// from its peers instead, and fences each resource for which it has lost the primary role. That must need no file of
// /mars, and no round of a worker.

const (
	// heartbeatLimit is how long the links of a heartbeat may take. Peers learn of a hang before they take the node for dead.
	heartbeatLimit = 7 * time.Second
	// probeInterval is the time between two syncs by probeRoot.
	probeInterval = 10 * time.Second
	// fenceFlushLimit is how long a fenced primary tries to make its log durable before it reports the fence.
	fenceFlushLimit = 2 * time.Second
)

// callTimeouts keep blocked system calls from stopping the heartbeat.
type callTimeouts struct {
	links, rootSync, diskSizes stuck.CallTimeout
}

func (g *callTimeouts) rootHangs() bool { return g.links.Stuck() || g.rootSync.Stuck() }

// rootDeadline returns after how long without an answer the root hangs, and is not only slow.
func (n *Node) rootDeadline() time.Duration {
	return max(heartbeatLimit, cmp.Or(n.cfg.DiskDeadline, device.DefaultEngineConfig().DiskDeadline))
}

// probeRoot syncs a file of the root periodically: the page cache takes links long after the disk has stopped.
func (n *Node) probeRoot(ctx context.Context) {
	for wait.Sleep(ctx, probeInterval) == nil {
		n.callTimeouts.rootSync.Do(n.rootDeadline(), n.lock.sync)
	}
}

// treeFails reports whether the root fails or hangs, and is not only slow.
func (n *Node) treeFails() bool {
	fault := n.peers.TreeFault()
	return fault.Text != "" && fault.Reason.Code != message.TreeSlow
}

// watchTreeFault obeys the designations of the peers during each fault of the tree.
func (n *Node) watchTreeFault(ctx context.Context) {
	for before := n.tree.Snapshot(); wait.Sleep(ctx, n.cfg.Heartbeat) == nil; {
		if now := n.tree.Snapshot(); !n.treeFails() {
			before = now
			continue
		}
		during, repaired := context.WithCancel(ctx)
		f := &fencer{n: n, before: before, newest: make(map[symlinktree.Resource]symlinktree.Stamp)}
		for _, host := range symlinktree.Hosts(before) {
			n.wg.Go(func() { n.peers.WatchDesignations(during, host, f.obey) })
		}
		for n.treeFails() && wait.Sleep(ctx, n.cfg.Heartbeat) == nil {
		}
		repaired()
	}
}

// fencer raises and lifts the fences during one fault of the tree.
type fencer struct {
	n      *Node
	before *symlinktree.Snapshot // the tree just before the fault

	mu     sync.Mutex
	newest map[symlinktree.Resource]symlinktree.Stamp // of the designations that were obeyed
}

// obey handles the link primary of a peer.
func (f *fencer) obey(r symlinktree.Resource, order symlinktree.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w, link := f.n.worker(r), schema.Primary.Of(r)
	if w == nil || order.Stamp <= f.newest[r] || order.Stamp < link.Read(w.Tree).Stamp || !schema.IsPrimary.Of(r, w.Node).Get(w.Tree) {
		return
	}
	f.newest[r] = order.Stamp
	// A primary that has lost its designation before the fault keeps its clients.
	passedOver := order.Stamp > link.Read(f.before).Stamp && (order.Value == symlinktree.NoHost || schema.Disk.Of(r, order.Value).Exists(w.Tree))
	switch {
	case order.Value == w.Node:
		w.liftFence(order.Stamp)
	case passedOver, w.Fencing.Fence.Raised():
		w.Log.Warn("this node has lost the primary role, and cannot write its tree: the device gives errors")
		if err := w.Fencing.Fence.Raise(order.Stamp); err != nil {
			w.Log.Error("cannot store the fence for the next marsd", logkey.Err, err)
		}
		w.remote.WriterLock.Close()
		f.n.wg.Go(func() { w.endFencedLog(order.Stamp) })
	}
}

// endFencedLog makes the answered writes durable if /mars allows that, and tells the peers how far they can fetch.
func (w *worker) endFencedLog(order symlinktree.Stamp) {
	defer w.sendFence()
	eng := w.Engine()
	if eng == nil {
		return
	}
	new(stuck.CallTimeout).Do(2*fenceFlushLimit, func() {
		flushed := make(chan error, 1)
		eng.Flush(func(err error) { flushed <- err })
		wait.AtMost(fenceFlushLimit, flushed)
		st := eng.Status()
		w.Fencing.Fence.NoteEnd(order, logfile.Position{Log: st.Current, Offset: st.LogDurable})
	})
}

func (w *worker) sendFence() {
	w.n.peers.SayUnwritten(w.messages(), message.KeyFenced, w.Fencing.Fence.State().Message(w.Res, w.Node))
}

func (w *worker) liftFence(order symlinktree.Stamp) {
	if err := w.Fencing.Fence.Lift(order); err != nil {
		w.Log.Error("cannot remove the file of the fence", logkey.Err, err)
	}
	w.sendFence()
	w.Wake()
}
