package fetch

import (
	"time"

	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// Tries returns how often a damaged place was fetched again, see refetches.count.
func (f *Fetcher) Tries(log logfile.Name, at int64) int {
	return f.refetches.count(log, at, newSourceState(f.r.History(), log, f.node), time.Now())
}

// Tried records that a copy was truncated at a damaged offset, so that the rest is fetched again. From now on, the peer
// that sent the damaged data is asked last.
func (f *Fetcher) Tried(log logfile.Name, at int64, source sourceState) {
	f.refetches.add(log, at, source, time.Now())
	f.sources.blame(log, at)
}

// Source returns the state of a log at its source, for Tried.
func (f *Fetcher) Source(log logfile.Name) sourceState {
	return newSourceState(f.r.History(), log, f.node)
}

// sourceState is the published state of a log at its source.
type sourceState struct {
	pos   int64 // length; 0: unknown
	final int64 // offset at which it was left for its successor; -1: not yet
}

// newSourceState reads the links of the writer of a log, or of any other host than node if the writer has none.
func newSourceState(h *history.History, log logfile.Name, node string) sourceState {
	src := sourceState{final: h.LeftAt(log, logfile.Name{}, "")}
	if pos, ok := h.Holds(log.Host, log); ok {
		src.pos = pos
		return src
	}
	for host, v := range h.Links(log) {
		if host != node {
			src.pos = max(src.pos, v.Pos)
		}
	}
	return src
}

// refetches limits how often a damaged part of a log is fetched again. After plan.MaxRefetches attempts, the source is
// probably damaged, too. Rare attempts continue until the primary declares that this member needs a resync, because an
// intact copy can appear without a change of the links. A change at the source allows an attempt at once.
type refetches struct {
	log    logfile.Name
	at     int64
	n      int
	last   time.Time
	source sourceState // at the last attempt

	// retry has the pause before the next attempt if the source has grown. Its Max applies while the source does not change.
	retry wait.Backoff
}

// SlowRefetch is the time between two rare attempts, in units of RetryMax.
const SlowRefetch = 12

// count returns the number of attempts. A result below plan.MaxRefetches allows another one.
func (r *refetches) count(log logfile.Name, at int64, now sourceState, t time.Time) int {
	if r.log != log || r.at != at {
		return 0
	}
	if r.n < plan.MaxRefetches {
		return r.n
	}
	pause := r.retry.Max
	switch {
	case now.final != r.source.final, now.pos < r.source.pos:
		return 0 // the source has a different log now
	case now.pos > r.source.pos:
		pause = r.retry.Last
	}
	if t.Sub(r.last) >= pause {
		return plan.MaxRefetches - 1
	}
	return r.n
}

// add records an attempt.
func (r *refetches) add(log logfile.Name, at int64, now sourceState, t time.Time) {
	otherPlace := r.log != log || r.at != at
	sourceChanged := now.final != r.source.final || now.pos < r.source.pos
	if otherPlace || (r.n >= plan.MaxRefetches && sourceChanged) {
		r.log = log
		r.at = at
		r.n = 0
		r.retry.Reset()
	}
	r.n++
	r.last, r.source = t, now
	r.retry.Next()
}
