package cluster

import (
	"context"

	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// handleRequests carries out the requests of marsadm in the node's own directory, which is not replicated, and removes
// their links.
func (n *Node) handleRequests(ctx context.Context) {
	var woken []symlinktree.Resource
	caughtUp := false
	for _, e := range n.tree.List(schema.LocalDir.Of(n.cfg.Node).Path) {
		switch at := schema.Find(e.Path); at.Row {
		case schema.Trigger.Row:
			n.answerRequest(ctx, e.Path)
			n.workers.WakeAll()
			continue
		case schema.AskRequest.Row:
			n.answerRequest(ctx, e.Path)
			caughtUp = true
			continue
		case schema.WakeRequest.Row:
			n.removeRequest(e.Path)
			woken = append(woken, at.Res)
			continue
		case schema.Pull.Row:
			if !n.peers.Visit(ctx, e.Value) {
				n.log.Warn("request to pull from an unknown peer", logkey.Peer, e.Value)
			}
		case schema.ProbeRequest.Row:
			n.wg.Go(func() { n.peers.Probe(ctx, schema.ProbeRequest.Of(at.Host).Parse(e.Value).V) })
		case schema.RedeemRequest.Row:
			n.wg.Go(func() { n.redeem(ctx, schema.RedeemRequest.Of(at.Host).Parse(e.Value).V) })
		case schema.Merge.Row:
			// The request is valid as long as its link exists.
			n.peers.Visit(ctx, e.Value)
			continue
		case schema.HoldRequest.Row:
			if w := n.workers.Get(at.Res); w != nil && w.Freezer.Claim() {
				n.wg.Go(func() { w.Freezer.Serve(ctx, e) })
			}
			continue // valid as long as marsadm renews it
		case schema.SnapshotAsk.Row, schema.JobAsk.Row:
			if w := n.workers.Get(at.Res); w != nil {
				w.Keeper.Wake()
				w.Jobs.Wake()
			}
			continue // valid as long as marsadm renews it
		case schema.ResyncRequest.Row:
			if w := n.workers.Get(at.Res); w != nil {
				n.wg.Go(func() { w.Syncer.Offer(ctx, e.Value) })
			}
		default:
			continue
		}
		n.removeRequest(e.Path)
	}
	if len(woken) > 0 && !caughtUp {
		n.status.CatchUp() // the round needs the links that the command has written before its request
	}
	for _, r := range woken {
		if w := n.workers.Get(r); w != nil {
			w.WakeForCommand()
		}
	}
}

// answerRequest makes this node and its peers publish their present state.
func (n *Node) answerRequest(ctx context.Context, path string) {
	n.removeRequest(path) // first, so that a request that is written during the answer stays
	n.peers.NudgeAll(ctx) // their answers travel while this node publishes its own
	n.status.AnswerNudge()
}

func (n *Node) removeRequest(path string) {
	if err := n.tree.Unlink(path); err != nil {
		n.log.Warn("cannot remove request link", logkey.Path, path, logkey.Err, err)
	}
}
