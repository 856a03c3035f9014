package logs

import (
	"context"

	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// RefetchTail returns the transition that truncates a damaged copy after its last intact record. Fetching continues
// there.
func (ls *Files) RefetchTail(a plan.RefetchTail) replica.Transition {
	source := ls.fetch.Source(a.Log)
	return func(ctx context.Context) (func(), error) {
		cause := ls.Engine().Status().ReplayErr
		return func() {
			ls.fetch.Tried(a.Log, a.At, source)
			if ls.fetch.Tries(a.Log, a.At) >= plan.MaxRefetches {
				ls.damage = damagedSource{logfile.Position{Log: a.Log, Offset: a.At}, cause}
			}
		}, ls.truncateCopy(ctx, a.Log, a.At)
	}
}

// GiveUpTail returns the transition that truncates a copy before the part that cannot be read.
func (ls *Files) GiveUpTail(a plan.GiveUpTail) replica.Transition {
	return func(ctx context.Context) (func(), error) {
		err := ls.truncateCopy(ctx, a.Log, a.At)
		return func() { ls.tailCutAt = logfile.Position{Log: a.Log, Offset: a.At} }, err
	}
}

// TailCutAt returns where GiveUpTail has last truncated a copy.
func (ls *Files) TailCutAt() logfile.Position { return ls.tailCutAt }

// damagedSource is a position at which a log was damaged each time it was fetched.
type damagedSource struct {
	at    logfile.Position
	cause error // replay error at this position; nil: there is no such position
}

// SourceDamage returns the replay error at a damaged position, until replay has passed it. It stays published while the
// log is fetched again, because most attempts bring the same damage.
func (ls *Files) SourceDamage(f plan.Facts) error {
	d := &ls.damage
	if f.Current != d.at.Log || f.Ingested > d.at.Offset {
		*d = damagedSource{}
	}
	return d.cause
}

func (ls *Files) truncateCopy(ctx context.Context, log logfile.Name, at int64) error {
	chain, eng := ls.Storage()
	ls.Log.Warn("cutting a damaged part off a copy of a logfile", logkey.Because, "it has to be fetched again",
		logkey.Log, log.String(), logkey.Pos, at)
	ctx, cancel := context.WithTimeout(ctx, ls.DiskGracePeriod)
	defer cancel()
	if err := eng.SetReplay(ctx, false); err != nil && eng.Status().ReplayErr == nil {
		return err // after a replay error the disk may be between two records; replay of the new copy repairs that
	}
	if err := chain.Truncate(log, at); err != nil {
		return err
	}
	ls.fetch.Refetched(log, at)
	return nil
}

// RewriteCopy writes the part of a copy again that could not be synced.
func (ls *Files) RewriteCopy(log logfile.Name) (apply func()) {
	chain := ls.Chain()
	sure, _ := chain.Durable(log) // the error is that of the failed sync
	size, err := chain.Rewrite(log, sure)
	return func() {
		if err != nil {
			ls.rewriteRetry.Fail(err.Error(), ls.Wake)
			ls.Log.Error("a copy of a logfile cannot be synced; look at the disk of the logs", logkey.Log, log.String(), logkey.Err, err)
			return
		}
		ls.rewriteRetry.OK()
		ls.fetch.Doubt(log, size)
	}
}
