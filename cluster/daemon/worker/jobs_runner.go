package worker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// This file runs the jobs that marsadm on this node requests for one resource. Such work, as a backup or a rollback,
// needs the open disk, which only marsd has.
//
// # Guarantees
//
//   - A job runs only while its request is renewed. A request from before the start of marsd waits for a renewal.
//   - A request whose final answer is in the tree does not run again.
//
// # Non-guarantees
//
//   - A job that the end of marsd interrupts starts again with the same token. Its handler has to allow for that, or to
//     fail with job.Unconfirmed.
//   - Jobs run at the same time. Their handlers exclude each other where that is needed.

// jobRunnerConfig connects a Runner with its worker.
type jobRunnerConfig struct {
	Handlers job.Handlers
	Publish  func()      // is called before a final answer, so that the command finds the effects of its job in the tree
	Ends     func() bool // marsd is stopping

	Poll  time.Duration // between two rounds while there are requests
	Lease time.Duration // a request that is not renewed for so long expires
}

// jobRunner runs each job in a goroutine. Without requests it has no timer. Its methods can be called from any goroutine.
type jobRunner struct {
	r    *replica.Replica
	cfg  jobRunnerConfig
	wake chan struct{}
	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup

	requests map[string]*request // by path; only run uses it until Wait returns
}

// request is what a Runner remembers of a call.
type request struct {
	job.Call
	lease  job.Lease
	cancel context.CancelFunc               // nil: this marsd has not started the job
	answer atomic.Pointer[schema.JobAnswer] // likewise. It counts even while the link cannot be written
}

// newJobRunner returns the jobRunner of a resource.
func newJobRunner(r *replica.Replica, cfg jobRunnerConfig) *jobRunner {
	x := &jobRunner{r: r, cfg: cfg, wake: make(chan struct{}, 1), requests: make(map[string]*request)}
	x.ctx, x.stop = context.WithCancel(context.Background())
	return x
}

// Start starts the goroutine of the Runner. The caller must call Stop and Wait.
func (x *jobRunner) Start() { x.wg.Go(x.run) }

// Wake starts a round soon. It does not block.
func (x *jobRunner) Wake() { wait.TrySend(x.wake) }

// Stop cancels all jobs, and leaves their requests to the next marsd. It does not block, and can be repeated.
func (x *jobRunner) Stop() { x.stop() }

// Wait returns when all jobs have ended after Stop.
func (x *jobRunner) Wait() { x.wg.Wait() }

// WriteFinalAnswers keeps the next marsd from running the jobs again that have ended since the last round. It follows Wait.
func (x *jobRunner) WriteFinalAnswers() {
	for _, path := range slices.Sorted(maps.Keys(x.requests)) {
		q := x.requests[path]
		_, asked := x.r.Tree.Get(path)
		if a := q.answer.Load(); asked && a != nil && a.Final() {
			x.r.Put(q.Reply.To(*a))
		}
	}
}

func (x *jobRunner) run() {
	for first := true; x.ctx.Err() == nil; first = false {
		x.round(first)
		var timer <-chan time.Time
		if len(x.requests) > 0 {
			timer = time.After(x.cfg.Poll)
		}
		select {
		case <-x.ctx.Done():
		case <-x.wake:
		case <-timer:
		}
	}
}

// round starts and cancels jobs, and writes their answers.
func (x *jobRunner) round(first bool) {
	now := time.Now()
	exists := x.readRequests(now, first)
	for _, path := range slices.Sorted(maps.Keys(x.requests)) {
		q := x.requests[path]
		if !exists[path] || q.lease.Expired(now, x.cfg.Lease) {
			x.forget(q)
		} else if a := q.answer.Load(); a != nil {
			x.r.Put(q.Reply.To(*a))
		}
	}
}

// readRequests starts the jobs of new and renewed requests, and removes answers without a request. It returns the paths
// of all requests. The commands of those in the first round may be gone.
func (x *jobRunner) readRequests(now time.Time, first bool) map[string]bool {
	dir := schema.LocalDir.Of(x.r.Node).Path
	for _, q := range x.requests {
		if q.lease.Expired(now, x.cfg.Lease) { // after a stall of marsd the tree in memory can lack the renewals
			if _, err := x.r.Tree.Rescan(dir); err != nil {
				x.r.Log.Warn("cannot read the requests for jobs", logkey.Err, err)
			}
			break
		}
	}
	entries := x.r.Tree.List(dir)
	exists := make(map[string]bool)
	for _, e := range entries {
		c, ok := job.ReadCall(e.Path, e.Value)
		if !ok || c.Resource != x.r.Res {
			continue
		}
		exists[e.Path] = true
		q, known := x.requests[e.Path]
		if !known {
			q = &request{Call: c, lease: job.BeginLease(e.Stamp, now)}
			x.requests[e.Path] = q
		}
		renewed := q.lease.Observe(e.Stamp, now)
		wanted := renewed || (!known && !first)
		if wanted && q.cancel == nil && !q.Reply.Get(x.r.Tree).Final() {
			x.start(q)
		}
	}
	for at, e := range schema.JobReply.Row.In(entries) {
		if at.Res == x.r.Res && !exists[schema.JobAsk.Of(at.Host, string(at.Res), at.Key).Path] {
			x.unlink(e.Path)
		}
	}
	return exists
}

func (x *jobRunner) start(q *request) {
	ctx, cancel := context.WithCancel(x.ctx)
	q.cancel = cancel
	q.answer.Store(&schema.JobAnswer{State: schema.JobWaits, Text: "marsd has begun"})
	x.wg.Go(func() {
		defer x.Wake()
		defer cancel()
		a := x.cfg.Handlers.Answer(ctx, q.Request, job.Run{Token: q.Token, Progress: q.progress})
		repeatable := a.State == schema.JobFailed && job.Code(a.Code) != job.Unconfirmed
		if repeatable && (x.cfg.Ends() || x.ctx.Err() != nil) { // the next marsd starts it again
			q.progress("marsd is stopping")
			return
		}
		x.cfg.Publish()
		q.answer.Store(&a)
	})
}

// progress never replaces a final answer.
func (q *request) progress(text string) {
	if was := q.answer.Load(); !was.Final() {
		q.answer.CompareAndSwap(was, &schema.JobAnswer{State: schema.JobWaits, Text: text})
	}
}

// forget cancels a job. It removes the request before the answer, because a request without an answer would run again.
func (x *jobRunner) forget(q *request) {
	if q.cancel != nil {
		q.cancel()
	}
	if answer, _ := q.Reply.To(schema.JobAnswer{}); x.unlink(q.Path) {
		delete(x.requests, q.Path)
		x.unlink(answer)
	}
}

// unlink reports whether a link is gone.
func (x *jobRunner) unlink(path string) bool {
	if _, exists := x.r.Tree.Get(path); !exists {
		return true
	}
	err := x.r.Tree.Unlink(path)
	if err != nil {
		x.r.Log.Warn("cannot remove the link of a job", logkey.Path, path, logkey.Err, err)
	}
	return err == nil
}
