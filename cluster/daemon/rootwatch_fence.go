package daemon

import (
	"context"
	"sync"

	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// A node whose /mars fails or hangs can neither store a designation nor publish a demotion. It reads the designations
// from its peers instead, and fences each resource for which it has lost the primary role. That must need no file of
// /mars, and no round of a worker.

// FenceDuringFaults obeys the designations of the peers during each fault of the tree.
func (rw *RootWatch) FenceDuringFaults(ctx context.Context, tree *symlinktree.Tree) {
	for before := tree.Snapshot(); wait.Sleep(ctx, rw.cfg.Poll) == nil; {
		if now := tree.Snapshot(); !rw.Fails() {
			before = now
			continue
		}
		during, repaired := context.WithCancel(ctx)
		f := &fencer{cfg: &rw.cfg, before: before, newest: make(map[symlinktree.Resource]symlinktree.Stamp)}
		for _, host := range symlinktree.Hosts(before) {
			rw.cfg.Spawn(func() { rw.cfg.Peers.WatchDesignations(during, host, f.obey) })
		}
		for rw.Fails() && wait.Sleep(ctx, rw.cfg.Poll) == nil {
		}
		repaired()
	}
}

// fencer raises and lifts the fences during one fault of the tree.
type fencer struct {
	cfg    *RootWatchConfig
	before *symlinktree.Snapshot // the tree just before the fault

	mu     sync.Mutex
	newest map[symlinktree.Resource]symlinktree.Stamp // of the designations that were obeyed
}

// obey handles the link primary of a peer.
func (f *fencer) obey(r symlinktree.Resource, order symlinktree.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w, link := f.cfg.Workers.Get(r), schema.Primary.Of(r)
	if w == nil || order.Stamp <= f.newest[r] || order.Stamp < link.Read(w.Tree).Stamp || !schema.IsPrimary.Of(r, w.Node).Get(w.Tree) {
		return
	}
	f.newest[r] = order.Stamp
	// A primary that has lost its designation before the fault keeps its clients.
	passedOver := order.Stamp > link.Read(f.before).Stamp && (order.Value == symlinktree.NoHost || schema.Disk.Of(r, order.Value).Exists(w.Tree))
	switch {
	case order.Value == w.Node:
		w.LiftFence(order.Stamp)
	case passedOver, w.Fencing.Fence.Raised():
		w.RaiseFence(order.Stamp)
		f.cfg.Spawn(func() { w.EndFencedLog(order.Stamp) })
	}
}
