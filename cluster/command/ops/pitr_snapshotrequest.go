package ops

import (
	"context"
	"crypto/rand"

	"mars/cluster/command/control"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// snapshotRequest is a request about a snapshot. After Withdraw, marsd deletes a temporary snapshot.
type snapshotRequest struct {
	*control.Request
	s     *control.Session
	token string
	value schema.SnapshotRequest
}

// checkSnapshotHost refuses unless marsd of the session's host runs here.
func checkSnapshotHost(ctx context.Context, s *control.Session) error {
	if s.Host != s.Node {
		return refusal.New("run it on "+s.Host, "only %s itself can take and delete its snapshots", s.Host)
	}
	return s.NeedDaemon(ctx)
}

// requestSnapshot writes a request that makes the described change, and renews it until Withdraw. It returns nil in a
// dry run.
func requestSnapshot(s *control.Session, change string, value schema.SnapshotRequest) (r *snapshotRequest, err error) {
	if err := s.Announce(change); err != nil || s.DryRun {
		return nil, err
	}
	r = &snapshotRequest{s: s, token: rand.Text(), value: value}
	if r.Request, err = s.Lease(r.link().To(value)); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *snapshotRequest) link() *schema.Link[schema.SnapshotRequest] {
	return schema.SnapshotAsk.Of(r.s.Node, string(r.s.Res), r.token)
}

// write replaces the content of the request.
func (r *snapshotRequest) write(order schema.SnapshotOrder) error {
	r.value.Order = order
	_, text := r.link().To(r.value)
	return r.Change(text)
}

// Await returns the final answer of marsd. The answer to an earlier request, if it has that verdict, does not count.
func (r *snapshotRequest) Await(ctx context.Context, what string, earlier schema.SnapshotVerdict) (a schema.SnapshotAnswer, err error) {
	link := schema.SnapshotReply.Of(r.s.Node, string(r.s.Res), r.token)
	err = r.AwaitWorker(ctx, what, func(t *symlinktree.Snapshot) (bool, string) {
		a = link.Get(t)
		if a.Verdict == schema.SnapshotWaits {
			return false, a.Text
		}
		return a.Final() && a.Verdict != earlier, ""
	})
	return a, err
}
