package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/peers"
	"mars/cluster/plan"
	"mars/symlinktree"
)

// dispatch turns the changes of the tree after seq into wake-ups: of the resource that a link belongs to, of the peers
// when addresses change, and of the request handler.
func (n *Node) dispatch(ctx context.Context, seq uint64) {
	wake, stop := n.tree.Subscribe()
	defer stop()
	defer n.peers.Stop()
	systemd := &triggers{&n.cfg, n.log, n.tree, make(map[symlinktree.Resource]*time.Timer)}
	defer systemd.stop()
	n.reportBrokenLinks()
	n.peers.ApplyTraffic()
	n.peers.Start(ctx)
	n.refreshWorkers(nil)
	close(n.workersRun)
	n.peers.Follow(ctx)
	tick := time.NewTicker(n.cfg.Scan)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-tick.C:
			n.peers.Follow(ctx)
		}
		n.reportBrokenLinks()
		list, next, ok := n.tree.Since(seq)
		seq = next
		if !ok {
			n.merger.NoteMemberships()
			n.peers.ApplyTraffic()
			n.peers.Refresh(ctx)
			n.refreshWorkers(nil)
			n.peers.Follow(ctx)
		} else {
			n.dispatchChanges(ctx, list, systemd)
		}
		n.handleRequests(ctx)
	}
}

func (n *Node) dispatchChanges(ctx context.Context, list []symlinktree.Entry, systemd *triggers) {
	touched := make(map[symlinktree.Resource]bool)
	if slices.ContainsFunc(list, func(e symlinktree.Entry) bool { return peers.AffectsTraffic(e.Path) }) {
		n.peers.ApplyTraffic()
	}
	refollow := slices.ContainsFunc(list, func(e symlinktree.Entry) bool {
		return strings.HasPrefix(e.Path, "ips/") || e.Path == symlinktree.UUIDPath
	})
	if refollow {
		n.peers.Refresh(ctx)
		n.wakeAll() // this node may have been taken out of the cluster
	}
	for _, e := range list {
		dir, rest, _ := strings.Cut(e.Path, "/")
		switch {
		case e.Path == symlinktree.IPPath(n.cfg.Node):
			n.peers.GreetAll(ctx) // peers cannot reach this node at the old address
		case strings.HasPrefix(dir, "resource-"):
			if r, ok := wakesServices(e, n.cfg.Node); ok && systemd.usesSystemd(r) {
				systemd.touch(r)
			}
			touched[symlinktree.Resource(strings.TrimPrefix(dir, "resource-"))] = true
			host, member := symlinktree.HostOf(rest, "data")
			refollow = refollow || member
			if member && host == n.cfg.Node {
				n.merger.NoteMembership(symlinktree.Resource(strings.TrimPrefix(dir, "resource-")))
			}
		case dir == "defaults-"+n.cfg.Node:
			n.wakeAll() // the limit of syncs, or their order
		case strings.HasPrefix(dir, "actual-") && rest == "time":
			n.peers.NoteHeartbeat(strings.TrimPrefix(dir, "actual-"))
		}
	}
	if len(touched) > 0 {
		n.refreshWorkers(touched)
	}
	if refollow {
		n.peers.Follow(ctx)
	}
}

// refreshWorkers starts workers for the resources of which this node has a disk or old links, and wakes those that were
// touched (nil = all).
func (n *Node) refreshWorkers(touched map[symlinktree.Resource]bool) {
	s := n.tree.Snapshot()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range symlinktree.Resources(s) {
		if touched != nil && !touched[r] {
			continue
		}
		w := n.workers[r]
		if w == nil {
			if _, ok := s.Get(r.DataPath(n.cfg.Node)); !ok && len(plan.Leftovers(s, r, n.cfg.Node)) == 0 || n.stopping {
				continue
			}
			w = newWorker(n, r)
			n.workers[r] = w
			was, _ := n.tree.Get(r.ActualPath(n.cfg.Node, "has-emergency"))
			n.space.Open(string(r), symlinktree.Switch(was), w.emergencyLimit())
			go w.run()
		}
		w.Wake()
	}
}

func (n *Node) worker(r symlinktree.Resource) *worker {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.workers[r]
}

// allWorkers returns the workers of all resources.
func (n *Node) allWorkers() []*worker {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.workers))
}

// wakeAll wakes every resource, after a change that can concern all of them.
func (n *Node) wakeAll() {
	for _, w := range n.allWorkers() {
		w.Wake()
	}
}
