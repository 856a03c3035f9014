package pastops

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"

	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/past/pastrules"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// renewInterval is how often a request about a snapshot is renewed.
const renewInterval = symlinktree.HoldLease / 10

// snapshotRequest is a request to marsd of this node. It is renewed until withdraw.
type snapshotRequest struct {
	s     *control.Session
	token string
	stop  func()

	mu    sync.Mutex // held while the link is written
	value schema.SnapshotRequest
}

// checkSnapshotHost refuses unless marsd of the session's host is here, and can answer requests about snapshots.
func checkSnapshotHost(ctx context.Context, s *control.Session) error {
	if s.Host != s.Node {
		return refusal.New("run it on "+s.Host, "only %s itself can take and delete its snapshots", s.Host)
	}
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	return pastrules.CheckSnapshotSupport(s.Tree, s.Node)
}

// RequestSnapshot writes a request that makes the described change. It returns nil in a dry run.
func RequestSnapshot(s *control.Session, change string, value schema.SnapshotRequest) (*snapshotRequest, error) {
	if !s.DryRun {
		if err := s.Observer.Confirm([]string{change}); err != nil {
			return nil, err
		}
	}
	if s.Observer.Notify(s, control.Changing, change); s.DryRun {
		return nil, nil
	}
	return writeRequest(s, value)
}

// writeRequest writes a request, and renews it until withdraw.
func writeRequest(s *control.Session, value schema.SnapshotRequest) (*snapshotRequest, error) {
	r := &snapshotRequest{s: s, token: rand.Text(), value: value}
	if err := r.write(value.Order); err != nil {
		return nil, errors.Join(err, rules.CheckWritable(s.Status(), s.Node))
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for control.Pause(ctx, renewInterval) == nil {
			_ = r.write("") // marsd accepts several missing renewals
		}
	})
	r.stop = func() { cancel(); wg.Wait() }
	return r, nil
}

func (r *snapshotRequest) link() schema.Link[schema.SnapshotRequest] {
	return schema.SnapshotAsk.Of(r.s.Node, string(r.s.Res), r.token)
}

// write renews the request, with another order unless that is "".
func (r *snapshotRequest) write(order schema.SnapshotOrder) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if order != "" {
		r.value.Order = order
	}
	return r.s.Tree.Touch(r.link().To(r.value))
}

// Await returns the final answer of marsd. The answer to an earlier order, if it has that verdict, does not count.
func (r *snapshotRequest) Await(ctx context.Context, what string, earlier schema.SnapshotVerdict) (a schema.SnapshotAnswer, err error) {
	s := r.s
	link, status := schema.SnapshotReply.Of(s.Node, string(s.Res), r.token), schema.StatusDir.Of(s.Res, s.Node).Path
	err = s.Await(ctx, s.Where(), what, []string{schema.LocalDir.Of(s.Node).Path, status}, func(t *symlinktree.Snapshot) (bool, string) {
		if a = link.Get(t); a.Verdict == schema.SnapshotWaits {
			return false, a.Text
		}
		return a.Final() && a.Verdict != earlier, "marsd has not answered yet"
	})
	if err != nil {
		return a, s.Explain(err, "err-attach", "err-transition", "err-disk")
	}
	_, err = s.Tree.Rescan(status) // marsd has published the state before its answer
	return a, err
}

// Withdraw removes the request. marsd then removes its answer, and a temporary snapshot.
func (r *snapshotRequest) Withdraw() {
	r.stop()
	if err := r.s.Tree.Unlink(r.link().Path); err != nil {
		r.s.Warn("marsd drops the request in %v at the latest: %v", symlinktree.HoldLease, err)
	}
}
