package cluster

import (
	"context"

	"mars/cluster/plan"
	"mars/logfile"
)

// refetchTail truncates a damaged copy after its last sound record. Fetching continues there.
func (w *worker) refetchTail(a plan.RefetchTail) {
	source := w.fetch.Source(a.Log)
	w.begin(a.String(), func(ctx context.Context) (func(), error) {
		cause := w.Engine().Status().ReplayErr
		return func() {
			w.fetch.Tried(a.Log, a.At, source)
			if w.fetch.Tries(a.Log, a.At) >= plan.MaxRefetches {
				w.status.damage = damagedSource{logfile.Position{Log: a.Log, Offset: a.At}, cause}
			}
		}, w.truncateCopy(ctx, a.Log, a.At)
	})
}

// damagedSource is a position at which a log was damaged each time it was fetched.
type damagedSource struct {
	at    logfile.Position
	cause error // replay error at this position; nil: there is no such position
}

// sourceDamage returns the replay error at a damaged position, until replay has passed it. It stays published while the
// log is fetched again, because most attempts bring the same damage.
func (w *worker) sourceDamage(f plan.Facts) error {
	d := &w.status.damage
	if f.Current != d.at.Log || f.Ingested > d.at.Offset {
		*d = damagedSource{}
	}
	return d.cause
}

// cutCopy is refetchTail for a fetch that has found a damaged record at the end of the copy.
func (w *worker) cutCopy(log logfile.Name, at int64) {
	if w.step.name == "" && w.Engine() != nil {
		w.refetchTail(plan.RefetchTail{Log: log, At: at})
	}
}

func (w *worker) truncateCopy(ctx context.Context, log logfile.Name, at int64) error {
	chain, eng := w.Storage()
	w.Log.Warn("cutting a damaged part off a copy of a logfile", keyLog, log.String(), keyPos, at)
	ctx, cancel := context.WithTimeout(ctx, w.n.cfg.DiskPatience)
	defer cancel()
	if err := eng.SetReplay(ctx, false); err != nil && eng.Status().ReplayErr == nil {
		return err // after a replay error the disk may be between two records; replay of the new copy repairs that
	}
	if err := chain.Truncate(log, at); err != nil {
		return err
	}
	w.fetch.Refetched(log, at)
	return nil
}

// rewriteCopy writes the part of a copy again that could not be synced.
func (w *worker) rewriteCopy(log logfile.Name) (apply func()) {
	chain, _ := w.Storage()
	sure, _ := chain.Durable(log) // the error is that of the failed sync
	size, err := chain.Rewrite(log, sure)
	return func() {
		if err != nil {
			w.rewriteRetry.Fail(err.Error(), w.Wake)
			w.Log.Error("a copy of a logfile cannot be synced; look at the disk of the logs", keyLog, log.String(), keyErr, err)
			return
		}
		w.rewriteRetry.OK()
		w.fetch.Doubt(log, size)
	}
}
