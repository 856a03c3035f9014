package cluster

import (
	"context"
	"time"

	"mars/cluster/internal/daemon/jobrunner"
	"mars/cluster/internal/model/job"
	"mars/cluster/internal/storage/archive"
	"mars/symlinktree"
)

// jobPoll is how often the progress of a job is written.
const jobPoll = 100 * time.Millisecond

// jobHandlers connects each kind of job with the part of the worker that carries it out.
func (w *worker) jobHandlers() job.Handlers {
	return append(w.pitr.Jobs(),
		archive.Job.Handler(w.archiver.Job),
		job.RestoreKept.Handler(func(ctx context.Context, args job.RestoreKeptArgs, _ job.Run) (string, error) {
			return w.verify.RestoreKept(ctx, args.Repair, args.Member)
		}),
	)
}

func (w *worker) newJobRunner() *jobrunner.Runner {
	return jobrunner.New(w.Replica, jobrunner.Config{
		Handlers: w.jobHandlers(), Publish: w.keeper.Publish, Ends: w.Closing.Load,
		Poll: min(jobPoll, w.n.cfg.Scan), Lease: symlinktree.HoldLease,
	})
}

// closeRequests ends the work for commands, and publishes nothing. It can be repeated.
func (w *worker) closeRequests() {
	w.pitr.Close()
	w.jobs.Stop()
	w.keeper.Close() // a job can wait for a snapshot that is being taken
	w.jobs.Wait()
}
