package worker

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/job"
	"mars/symlinktree"
)

// rig is a Runner with one request, whose job ends when the test says so.
type rig struct {
	*jobRunner
	t               *testing.T
	tree            *symlinktree.Tree
	call            job.Call
	end             chan error
	starts, running atomic.Int32
	stopping        atomic.Bool
	atStop          error // the result of a cancelled job
}

func (r *rig) start() {
	handler := job.Unmark.Handler(func(ctx context.Context, _ job.RestorePointArgs, _ job.Run) (_ job.None, err error) {
		r.starts.Add(1)
		r.running.Add(1)
		defer r.running.Add(-1)
		select {
		case <-ctx.Done():
			err = r.atStop
		case err = <-r.end:
		}
		return job.None{}, err
	})
	r.jobRunner = newJobRunner(&replica.Replica{Node: "a", Res: "r0", Tree: r.tree, Log: slog.Default()},
		jobRunnerConfig{Handlers: job.Handlers{handler}, Publish: func() {}, Ends: r.stopping.Load, Poll: time.Second, Lease: time.Minute})
	r.Start()
	synctest.Wait()
}

func (r *rig) close() { r.Stop(); r.Wait(); r.WriteFinalAnswers() }

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) renew() { r.must(r.tree.Touch(r.call.Path, r.call.Text)); r.Wake() }

// want lets a third of the lease pass on the fake clock, and compares the state.
func (r *rig) want(starts, running int32, state string) {
	r.t.Helper()
	synctest.Sleep(r.cfg.Lease / 3)
	if a := r.call.Reply.Get(r.tree); r.starts.Load() != starts || r.running.Load() != running || string(a.State) != state {
		r.t.Fatalf("%d starts, %d running, answer %q; want %d, %d, %q", r.starts.Load(), r.running.Load(), a, starts, running, state)
	}
}

// restart stops marsd, at which the job ends with err, and renews the request for the next one.
func (r *rig) restart(err error) {
	r.atStop = err
	r.close()
	r.start()
	r.renew()
}

// stories begin with a running job.
var stories = map[string]func(r *rig){
	"a job runs once": func(r *rig) {
		r.end <- nil
		r.renew()
		r.want(1, 0, "done")
		r.close()
		r.start()
		r.renew()
		r.want(1, 0, "done")
	},
	"a job that ends at the stop runs once": func(r *rig) {
		r.restart(nil)
		r.want(1, 0, "done")
	},
	"an unconfirmed job runs once": func(r *rig) {
		r.restart(job.Unconfirmed.Wrap(context.Canceled))
		r.want(1, 0, "failed")
	},
	"an interrupted job runs again": func(r *rig) {
		r.restart(context.Canceled)
		r.want(2, 1, "wait")
	},
	"a job ends with its request": func(r *rig) {
		r.must(r.tree.Unlink(r.call.Path))
		r.want(1, 0, "")
	},
	"a job ends with its lease": func(r *rig) {
		for range 5 {
			r.renew()
			r.want(1, 1, "wait")
		}
		time.Sleep(r.cfg.Lease)
		r.want(1, 0, "")
		if len(r.tree.List("local-a")) > 0 {
			r.t.Error("the request stays")
		}
	},
	"the next marsd waits for a renewal": func(r *rig) {
		r.stopping.Store(true)
		r.end <- io.EOF
		r.want(1, 0, "wait")
		r.close()
		r.stopping.Store(false)
		r.start()
		r.want(1, 0, "wait")
		r.renew()
		r.end <- io.EOF
		r.want(2, 0, "failed")
	},
}

func TestRunner(t *testing.T) {
	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{})
				r := &rig{t: t, tree: tree, end: make(chan error), atStop: context.Canceled}
				r.must(err)
				r.call, _ = job.ReadCall("local-a/job-r0.T", `unmark,{"name":"m"}`)
				r.start()
				defer r.close()
				r.renew()
				r.want(1, 1, "wait")
				story(r)
			})
		})
	}
}
