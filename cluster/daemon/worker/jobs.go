package worker

import (
	"context"
	"time"

	"mars/cluster/model/job"
	"mars/symlinktree"
)

// jobPoll is how often the progress of a job is written.
const jobPoll = 100 * time.Millisecond

// jobHandlers connects each kind of job with the part of the worker that carries it out.
func (w *Worker) jobHandlers() job.Handlers {
	return append(w.PITR.Jobs(),
		job.ArchiveJob.Handler(w.Archiver.Job),
		job.RestoreKept.Handler(func(ctx context.Context, args job.RestoreKeptArgs, _ job.Run) (string, error) {
			return w.Verifier.RestoreKept(ctx, args.Repair, args.Member)
		}),
	)
}

func (w *Worker) newJobRunner() *jobRunner {
	return newJobRunner(w.Replica, jobRunnerConfig{
		Handlers: w.jobHandlers(), Publish: w.Keeper.Publish, Ends: w.Closing.Load,
		Poll: min(jobPoll, w.cfg.Scan), Lease: symlinktree.HoldLease,
	})
}

// closeRequests ends the work for commands, and publishes nothing. It can be repeated.
func (w *Worker) closeRequests() {
	w.PITR.Close()
	w.Jobs.Stop()
	w.Keeper.Close() // a job can wait for a snapshot that is being taken
	w.Jobs.Wait()
}
