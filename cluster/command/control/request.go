package control

import (
	"cmp"
	"context"
	"errors"
	"path"
	"sync"

	"mars/cluster/command/rules"
	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// Request is a link through which a command asks the marsd of its own node for something. If its path is replicated to
// the peers, it addresses the commands on other nodes.
type Request struct {
	s    *Session
	path string
	stop func() // ends the renewals

	mu   sync.Mutex // held while the link is written
	text string
}

// Announce tells the observer of a change that a request will make. Outside a dry run the observer can refuse it.
func (s *Session) Announce(change string) error {
	if !s.DryRun {
		if err := s.Confirm(change); err != nil {
			return err
		}
	}
	s.Observer.Notify(s, Requesting, change)
	return nil
}

// Confirm lets the observer refuse a change that marsd will make. If it does not, the command has an event.
func (s *Session) Confirm(change string) error {
	if err := s.Observer.Confirm([]string{change}); err != nil {
		return err
	}
	s.Record.Describe([]string{change})
	s.beginRecord(nil)
	return nil
}

// Request removes the answers to an earlier request, and writes a request that marsd carries out once.
func (s *Session) Request(path, text string, oldAnswers ...string) (*Request, error) {
	if err := s.CheckLocalRelease(); err != nil {
		return nil, err
	}
	for _, old := range oldAnswers {
		if err := s.Tree.Unlink(old); err != nil {
			return nil, err
		}
	}
	r := &Request{s: s, path: path, stop: func() {}}
	if err := r.Change(text); err != nil {
		return nil, errors.Join(err, rules.CheckWritable(s.Status(), s.Node))
	}
	return r, nil
}

// Lease writes a request that stays in force until Withdraw, or until this process ends.
func (s *Session) Lease(path, text string) (*Request, error) {
	r, err := s.Request(path, text)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for wait.Sleep(ctx, job.LeaseRenewInterval) == nil {
			_ = r.Change("") // the next renewal is still in time
		}
	})
	r.stop = func() { cancel(); renewing.Wait() }
	return r, nil
}

// Change writes the request again, with another text unless that is "".
func (r *Request) Change(text string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.text = cmp.Or(text, r.text)
	return r.s.Tree.Touch(r.path, r.text)
}

// Await waits for the final answer of marsd. Until then answered returns the reason that marsd gives, if any. dirs are
// the directories that it reads beside that of the request.
func (r *Request) Await(ctx context.Context, where, what string, answered func(*symlinktree.Snapshot) (bool, string), dirs ...string) error {
	return r.s.Measuring(InWords).Await(ctx, where, what, append([]string{path.Dir(r.path)}, dirs...), func(t *symlinktree.Snapshot) (bool, string) {
		done, reason := answered(t)
		return done, cmp.Or(reason, "marsd has not answered yet")
	})
}

// AwaitWorker waits for the answer of the worker of the resource. Afterwards the tree has the state that the worker has
// published before its answer.
func (r *Request) AwaitWorker(ctx context.Context, what string, answered func(*symlinktree.Snapshot) (bool, string)) error {
	status := schema.StatusDir.Of(r.s.Res, r.s.Node).Path
	if err := r.Await(ctx, r.s.Where(), what, answered, status); err != nil {
		return r.s.Explain(err, "err-attach", "err-transition", "err-disk")
	}
	_, err := r.s.Tree.Rescan(status)
	return err
}

// Withdraw removes the request.
func (r *Request) Withdraw() {
	r.stop()
	remove := r.s.Tree.Unlink
	if symlinktree.Replicated(r.path) {
		remove = r.s.Tree.Delete
	}
	if err := remove(r.path); err != nil {
		r.s.Warn("marsd drops the request in %v at the latest: %v", symlinktree.HoldLease, err)
	}
}
