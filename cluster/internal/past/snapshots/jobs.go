package snapshots

import (
	"context"
	"sync/atomic"

	"mars/internal/format/schema"
)

// job is a running call of Config.Job. It ends with its request.
type job struct {
	cancel context.CancelFunc
	answer atomic.Pointer[schema.SnapshotAnswer]
}

func (k *Keeper) startJob(r request) {
	ctx, cancel := context.WithCancel(k.ctx)
	j := &job{cancel: cancel}
	say := func(verdict schema.SnapshotVerdict, text string) {
		j.answer.Store(&schema.SnapshotAnswer{Verdict: verdict, Text: text})
	}
	say(schema.SnapshotWaits, "marsd has begun")
	k.jobs[r.Token] = j
	k.wg.Go(func() {
		defer k.Wake()
		defer cancel()
		switch result, err := k.cfg.Job(ctx, r.Token, r.SnapshotRequest, func(text string) { say(schema.SnapshotWaits, text) }); {
		case err == nil:
			say(schema.SnapshotDone, result)
		case k.cfg.Ends(): // the next marsd starts it again
			say(schema.SnapshotWaits, "marsd is stopping")
		default:
			say(schema.SnapshotRefused, err.Error())
		}
	})
}

// watchJobs passes the answers of jobs to their requests, and forgets the jobs that have ended.
func (k *Keeper) watchJobs() {
	for token, j := range k.jobs {
		a := *j.answer.Load()
		if k.answer(token, a.Verdict, a.Text); a.Final() {
			delete(k.jobs, token)
		}
	}
}
