package cluster

import (
	"context"
	"fmt"

	"mars/internal/format/schema"
	"mars/internal/storage/disksample"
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
		case schema.CompareRequest.Row:
			n.wg.Go(func() { n.compareDisk(ctx, at.Res, schema.CompareRequest.Of(at.Host, at.Res).Parse(e.Value).V) })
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

// compareDisk answers whether a disk of this node was seeded from the primary of a resource.
func (n *Node) compareDisk(ctx context.Context, r symlinktree.Resource, question schema.DiskQuestion) {
	seeded, err := n.isSeeded(ctx, r, question)
	answer := schema.DiskAnswer{Token: question.Token, Seeded: seeded}
	if err != nil {
		answer = answer.WithError(err)
	}
	n.put(schema.CompareAnswer.Of(n.cfg.Node, r).To(answer))
}

func (n *Node) isSeeded(ctx context.Context, r symlinktree.Resource, question schema.DiskQuestion) (bool, error) {
	sample, err := disksample.Take(n.cfg.FS, question.Path)
	if err != nil {
		return false, err
	}
	primary := schema.Primary.Of(r).Get(n.tree)
	peer := n.peers.Client(primary)
	if peer == nil {
		return false, fmt.Errorf("there is no connection to the primary %s", primary)
	}
	return peer.CompareSample(ctx, string(r), question.Volume, sample)
}

func (n *Node) removeRequest(path string) {
	if err := n.tree.Unlink(path); err != nil {
		n.log.Warn("cannot remove request link", logkey.Path, path, logkey.Err, err)
	}
}
