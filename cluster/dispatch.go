package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"mars/cluster/internal/daemon/peers"
	"mars/cluster/internal/model/remote"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// dispatch turns the changes of the tree after seq into wake-ups: of the resource that a link belongs to, of the peers
// when addresses change, and of the request handler.
func (n *Node) dispatch(ctx context.Context, seq uint64) {
	wake, stop := n.tree.Subscribe()
	defer stop()
	defer n.stopPeers()
	systemd := &triggers{&n.cfg, n.log, n.tree, make(map[symlinktree.Resource]*time.Timer), make(map[symlinktree.Resource]bool)}
	defer systemd.stop()
	n.reportBrokenLinks()
	n.peers.ApplyTraffic()
	n.peers.Start(ctx)
	n.refreshWorkers(nil)
	n.finishEnds(ctx, nil)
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
			n.auto.VotersChanged()
			n.peers.ApplyTraffic()
			n.peers.Refresh(ctx)
			n.refreshWorkers(nil)
			n.finishEnds(ctx, nil)
			n.peers.Follow(ctx)
		} else {
			n.dispatchChanges(ctx, list, systemd)
		}
		n.handleRequests(ctx)
	}
}

// dispatchChanges handles a list of changes: first those that concern all peers, then each link by its row.
func (n *Node) dispatchChanges(ctx context.Context, list []symlinktree.Entry, systemd *triggers) {
	places := make([]schema.Place, len(list))
	for i, e := range list {
		places[i] = schema.Find(e.Path)
	}
	if slices.ContainsFunc(places, peers.AffectsTraffic) {
		n.peers.ApplyTraffic()
	}
	refollow := slices.ContainsFunc(places, func(at schema.Place) bool {
		return at.Dir == schema.AddressDir.Row || at.Row == schema.UUID.Row || at.Row == schema.Key.Row
	})
	if refollow {
		n.peers.Refresh(ctx)
		n.wakeAll() // this node may have been taken out of the cluster
	}
	touched := make(map[symlinktree.Resource]bool)
	urgent := make(map[symlinktree.Resource]bool) // by more than progress
	for i, at := range places {
		if n.dispatchNodeLink(ctx, at) || at.Res == "" {
			continue
		}
		touched[at.Res] = true
		systemd.noteChange(at, list[i].Value)
		if w := n.worker(at.Res); w != nil && isProgress(at, list[i]) {
			w.noteProgress()
			continue
		}
		urgent[at.Res] = true
		refollow = refollow || at.Row == schema.Disk.Row || at.Row == schema.OpenOrder.Row
		if at.Row == schema.Disk.Row && at.Host == n.cfg.Node {
			n.merger.NoteMembership(at.Res)
		}
	}
	if len(touched) > 0 {
		n.refreshWorkers(urgent)
		n.finishEnds(ctx, touched)
	}
	if refollow {
		n.peers.Follow(ctx)
	}
}

// dispatchNodeLink handles the change of a link that concerns a node or the whole cluster.
func (n *Node) dispatchNodeLink(ctx context.Context, at schema.Place) (handled bool) {
	own := at.Host == n.cfg.Node
	switch {
	case at.Row == schema.Address.Row && own:
		n.peers.GreetAll(ctx) // peers cannot reach this node at the old address
	case at.Row == schema.Voters.Row:
		n.auto.VotersChanged()
	case at.Row == schema.FailsOver.Row && schema.Voters.Exists(n.tree):
		n.wakeAll()
	case at.Row == schema.Target.Row || at.Row == schema.MeetsWishes.Row || (at.Row == schema.Drained.Row && !own):
		n.wakePolicies()
	case at.Row == schema.LogRoom.Row || at.Row == schema.SpaceLevel.Row:
		n.wakeResourcesOf(at.Host)
	case at.Row == schema.Time.Row:
		n.peers.NoteHeartbeat(at.Host)
	case at.Dir == schema.HostDefaultsDir.Row && own:
		n.wakeAll() // the limit of syncs, or their order
	default:
		return false
	}
	return true
}

// refreshWorkers starts workers for the resources of which this node has a disk, a remote attachment or old links, and
// wakes those that were touched (nil = all).
func (n *Node) refreshWorkers(touched map[symlinktree.Resource]bool) {
	s := n.tree.Snapshot()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range touchedResources(s, touched) {
		if w := n.workers[r]; w != nil {
			w.Wake()
		} else if !n.stopping && (n.needsWorker(s, r) || n.cfg.hasLeftSnapshots(s, r)) {
			n.startWorker(r)
		}
	}
}

// touchedResources returns the touched resources by name; all if touched is nil.
func touchedResources(s symlinktree.Reader, touched map[symlinktree.Resource]bool) []symlinktree.Resource {
	if touched == nil {
		return symlinktree.Resources(s)
	}
	return slices.Sorted(maps.Keys(touched))
}

// startWorker starts the worker of a resource that has none. The caller holds mu.
func (n *Node) startWorker(r symlinktree.Resource) {
	w := newWorker(n, r)
	n.workers[r] = w
	n.space.Open(string(r), schema.HasEmergency.Of(r, n.cfg.Node).Get(n.tree), w.emergencyLimit())
	go func() {
		defer close(w.done)
		if removable := w.run(); removable {
			w.retireService()
			n.retire(w)
		}
	}()
	w.Wake()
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

// stopPeers closes the connections to the peers. Remote attachments and leases need them until the last requests are
// answered.
func (n *Node) stopPeers() {
	if slices.ContainsFunc(n.allWorkers(), func(w *worker) bool { return w.auto.Active() || remote.IsDisklessClient(n.tree, w.Res, w.Node) }) {
		<-n.workersEnded
	}
	n.peers.Stop()
}
