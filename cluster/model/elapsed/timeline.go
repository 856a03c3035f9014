package elapsed

import (
	"cmp"
	"slices"
	"time"
)

// Unknown is the greatest age. It stands for "at any time before".
const Unknown = 100 * 365 * 24 * time.Hour

// A span may be as long as resolution, or as its age divided by precision.
const (
	resolution = 2 * time.Second
	precision  = 64
)

// progress is a value that grows with time: the number of a log and an offset, or 0 and a stamp.
type progress struct{ major, minor int64 }

func (m progress) compare(o progress) int {
	return cmp.Or(cmp.Compare(m.major, o.major), cmp.Compare(m.minor, o.minor))
}

// span says that the values from the end of the previous span up to end were reached between two uptimes.
type span struct {
	end      progress
	from, to time.Duration
}

// ages returns the least and the greatest age of the values in the span.
func (s span) ages(now time.Duration) (least, most time.Duration) {
	return max(0, now-s.to), min(Unknown, max(0, now-s.from))
}

// timeline is a list of spans, oldest first.
type timeline []span

// find returns the index of the first span that ends after m; len(t) if there is none.
func (t timeline) find(m progress) int {
	i, found := slices.BinarySearchFunc(t, m, func(s span, m progress) int { return s.end.compare(m) })
	if found {
		i++
	}
	return i
}

// last returns the newest span of a timeline that is not empty.
func (t timeline) last() span { return t[len(t)-1] }

// cut removes the values after m.
func (t timeline) cut(m progress) timeline {
	i := t.find(m)
	if i == len(t) || (i > 0 && t[i-1].end == m) {
		return t[:i]
	}
	t[i].end = m
	return t[:i+1]
}

// thin joins neighbours that are short for their age. It also joins those for which exact, if not nil, reports that
// nothing is lost; start is the end of the span before them.
func (t timeline) thin(now time.Duration, exact func(start progress, s span) bool) timeline {
	kept := t[:1]
	for _, s := range t[1:] {
		n := len(kept) - 1
		joined := span{s.end, min(kept[n].from, s.from), s.to}
		limit := max(resolution, (now-joined.to)/precision)
		short := joined.to-joined.from <= limit
		if n > 0 && joined.from < kept[n-1].to-resolution && (s.from-kept[n].from).Abs() <= limit {
			short = short || joined.to-kept[n-1].to <= limit // both begin in the same time without contact
		}
		canCheck := exact != nil && n > 0
		if short || (canCheck && exact(kept[n-1].end, kept[n]) && exact(kept[n-1].end, joined)) {
			kept[n] = joined
		} else {
			kept = append(kept, s)
		}
	}
	return kept
}
