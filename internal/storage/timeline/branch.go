package timeline

import (
	"context"
	"math"
	"slices"
	"time"

	"mars/internal/format/logrecord"
)

// Branch is a history of the resource. It returns the offset up to which it has a log, WholeLog or NotOnBranch.
type Branch func(log logrecord.Name) (end int64)

// Results of a Branch. If it cannot tell, it returns WholeLog.
const (
	WholeLog    = math.MaxInt64
	NotOnBranch = -1
)

// On returns the timeline in which all recovery points that are not on a branch count as discarded.
func (t Timeline) On(ctx context.Context, b Branch) Timeline {
	t.Points = slices.Clone(t.Points)
	var fork time.Time // of the last base snapshot, if the next one continues it
	for i := range t.Points {
		p := &t.Points[i]
		if fork.IsZero() {
			fork = t.fork(ctx, *p, b)
		}
		if !fork.IsZero() && (p.Discarded.IsZero() || fork.Before(p.Discarded)) {
			p.Discarded = fork
		}
		if p.Hole != "" {
			fork = time.Time{}
		}
	}
	return t
}

// fork returns the time of the last write of a base snapshot that is on a branch; zero if all are.
func (t Timeline) fork(ctx context.Context, p Point, b Branch) time.Time {
	before := p.Time.Add(-time.Microsecond)
	ends := map[logrecord.Name]int64{p.At.Log: b(p.At.Log)}
	if p.At.Offset > ends[p.At.Log] {
		return before
	}
	leaves := false
	for _, s := range p.Log {
		ends[s.Log] = b(s.Log)
		leaves = leaves || s.End > ends[s.Log]
	}
	if !leaves {
		return time.Time{}
	}
	place, _, err := t.walk(ctx, p, func(w Write) bool { return w.End.Offset <= ends[w.End.Log] })
	if err != nil {
		return before
	}
	return place.Time
}

// discardedAt reports whether a time lies in the discarded part of a base snapshot.
func (p Point) discardedAt(at time.Time) bool { return !p.Discarded.IsZero() && at.After(p.Discarded) }
