package cluster

import (
	"context"
	"strings"

	"mars/symlinktree"
)

// handleRequests carries out the requests of marsadm in the node's own directory, which is not replicated, and removes
// their links.
func (n *Node) handleRequests(ctx context.Context) {
	dir := "local-" + n.cfg.Node
	for _, e := range n.tree.List(dir) {
		name := strings.TrimPrefix(e.Path, dir+"/")
		switch name {
		case "trigger":
			// Peers first: their answers travel while we publish ours.
			n.peers.NudgeAll(ctx)
			n.answerNudge()
			n.wakeAll()
		case "pull":
			if !n.peers.Visit(ctx, e.Value) {
				n.log.Warn("request to pull from an unknown peer", keyPeer, e.Value)
			}
		case "probe":
			n.spawn(func() { n.peers.Probe(ctx, e.Value) })
		case "merge":
			// The request is valid as long as its link exists.
			n.peers.Visit(ctx, e.Value)
			continue
		default:
			if res, ok := strings.CutPrefix(name, symlinktree.HoldRequest); ok {
				if w := n.worker(symlinktree.Resource(res)); w != nil && w.holding.CompareAndSwap(false, true) {
					n.spawn(func() { w.holdDisk(ctx, e) })
				}
				continue // valid as long as marsadm renews it
			}
			res, ok := strings.CutPrefix(name, symlinktree.ResyncRequest)
			if !ok {
				continue
			}
			if w := n.worker(symlinktree.Resource(res)); w != nil {
				n.spawn(func() { w.sync.Offer(ctx, e.Value) })
			}
		}
		if err := n.tree.Unlink(e.Path); err != nil {
			n.log.Warn("cannot remove request link", keyPath, e.Path, keyErr, err)
		}
	}
}
