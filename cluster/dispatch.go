package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"mars/cluster/daemon/peers"
	"mars/cluster/daemon/worker"
	"mars/cluster/model/policy"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// dispatch turns the changes of the tree after seq into wake-ups: of the resource that a link belongs to, of the peers
// when addresses change, and of the request handler.
func (n *Node) dispatch(ctx context.Context, seq uint64) {
	wake, stop := n.tree.Subscribe()
	defer stop()
	defer n.stopPeers()
	defer n.triggers.Stop()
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
			n.auto.VotersChanged()
			n.peers.ApplyTraffic()
			n.peers.Refresh(ctx)
			n.refreshWorkers(nil)
			n.peers.Follow(ctx)
		} else {
			n.dispatchChanges(ctx, list)
		}
		n.handleRequests(ctx)
	}
}

// dispatchChanges handles a list of changes: first those that concern all peers, then each link by its row.
func (n *Node) dispatchChanges(ctx context.Context, list []symlinktree.Entry) {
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
		n.workers.WakeAll() // this node may have been taken out of the cluster
	}
	urgent := make(map[symlinktree.Resource]bool) // by more than progress
	for i, at := range places {
		if n.dispatchNodeLink(ctx, at) || at.Res == "" {
			continue
		}
		n.triggers.NoteChange(at, list[i].Value)
		if at.Row == schema.Lineage.Row && at.Host == n.cfg.Node {
			n.events.NoteOwnLog()
		}
		if w := n.workers.Get(at.Res); w != nil && worker.IsProgress(at, list[i]) {
			w.NoteProgress()
			continue
		}
		urgent[at.Res] = true
		refollow = refollow || at.Row == schema.Disk.Row || at.Row == schema.OpenOrder.Row
		if at.Row == schema.Disk.Row && at.Host == n.cfg.Node {
			n.merger.NoteMembership(at.Res)
		}
	}
	if len(urgent) > 0 {
		n.refreshWorkers(urgent)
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
	case at.Row == schema.Target.Row || (at.Row == schema.Drained.Row && !own):
		n.wakePolicies()
	case at.Row == schema.LogRoom.Row || at.Row == schema.SpaceLevel.Row:
		n.wakeResourcesOf(at.Host)
	case at.Row == schema.Time.Row:
		n.peers.NoteHeartbeat(at.Host)
	case at.Dir == schema.HostDefaultsDir.Row && own:
		n.workers.WakeAll() // the limit of syncs, or their order
	default:
		return false
	}
	return true
}

// refreshWorkers wakes the workers of the resources that were touched (nil = all), and starts those that are missing.
func (n *Node) refreshWorkers(touched map[symlinktree.Resource]bool) {
	n.workers.Refresh(touchedResources(n.tree.Snapshot(), touched))
}

// touchedResources returns the touched resources by name; all if touched is nil.
func touchedResources(s symlinktree.Reader, touched map[symlinktree.Resource]bool) []symlinktree.Resource {
	if touched == nil {
		return symlinktree.Resources(s)
	}
	return slices.Sorted(maps.Keys(touched))
}

// stopPeers closes the connections to the peers. Remote attachments and leases need them until the last requests are
// answered.
func (n *Node) stopPeers() {
	if slices.ContainsFunc(n.workers.All(), (*worker.Worker).NeedsPeers) {
		<-n.workersEnded
	}
	n.peers.Stop()
}

// wakeResourcesOf wakes the resources of which host is a member.
func (n *Node) wakeResourcesOf(host string) {
	for _, w := range n.workers.All() {
		if schema.Disk.Of(w.Res, host).Exists(n.tree) {
			w.Wake()
		}
	}
}

// wakePolicies wakes the resources that have a retention or backup policy, or an archive, after a change of a node.
func (n *Node) wakePolicies() {
	for _, w := range n.workers.All() {
		if policy.Concerns(n.tree, w.Res) || schema.Archived.Of(w.Res, w.Node).Exists(n.tree) {
			w.Wake()
		}
	}
}

// watchPeers wakes all resources when a peer has become unreachable or has come back.
func (n *Node) watchPeers(ctx context.Context) {
	tick := time.NewTicker(n.cfg.Scan)
	defer tick.Stop()
	for alive := n.peers.Alive(); ; {
		if wait.For(ctx, tick.C) != nil {
			return
		}
		if now := n.peers.Alive(); !maps.Equal(now, alive) {
			alive = now
			n.workers.WakeAll()
		}
	}
}
