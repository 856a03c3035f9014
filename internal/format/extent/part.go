package extent

import "iter"

// Part has those extents of a layer whose payloads begin in the range [Start, End) of its log.
type Part struct {
	Start, End int64
	Extents    *Map
}

// Parts divides a frozen layer into parts of at most window bytes of log, oldest first. Extents without a payload are
// in the first part. A part is valid until the next one is yielded.
func (l *Layer) Parts(window int64) iter.Seq[Part] {
	return func(yield func(Part) bool) {
		if l.End-l.Start <= window {
			yield(Part{l.Start, l.End, &l.Extents})
			return
		}
		var m Map
		defer m.reset()
		for start := l.Start; start < l.End; start += window {
			m.reset()
			for c := l.Extents.First(); l.Extents.At(c) != nil; c = l.Extents.Next(c) {
				x := l.Extents.At(c)
				if x.HasData() && x.Pos >= start && x.Pos < start+window || !x.HasData() && start == l.Start {
					m.insert(*x)
				}
			}
			if !yield(Part{start, min(start+window, l.End), &m}) {
				return
			}
		}
	}
}
