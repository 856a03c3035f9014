package blockindex

import (
	"cmp"
	"slices"
)

// Hit is a part of an entry of a delta. Without a Delta it is a range of blocks that no delta has.
type Hit struct {
	Entry
	Delta *Delta
}

// Lookup divides the blocks [first, end) by the oldest of some deltas that has them. It calls visit for each part in
// order, until that returns false. It reads few pages between two calls, so consecutive parts can be alike. visit must
// not call the Index. The parts before an error are right.
func (x *Index) Lookup(deltas Range, first, end int64, visit func(Hit) bool) error {
	err := x.lookup(deltas, first, end, visit)
	if err == nil || err == ErrBehind {
		return err
	}
	x.writing.Lock()
	defer x.writing.Unlock()
	if x.discardDamaged(err) {
		return ErrBehind
	}
	return err
}

func (x *Index) lookup(deltas Range, at, end int64, visit func(Hit) bool) error {
	x.reading.RLock()
	defer x.reading.RUnlock()
	if slices.ContainsFunc(x.behind, deltas.has) {
		return ErrBehind
	}
	s := newScanner(x.runs, deltas, at, end)
	defer s.close()
	covering := make([]Hit, 0, 4) // entries that have the block at, oldest first
	for at < end {
		for s.next() <= at {
			if hit, ok := s.step(); ok {
				covering = insert(covering, hit)
			}
		}
		if s.err != nil {
			return s.err
		}
		part := Hit{Entry: Entry{End: end}}
		if len(covering) > 0 {
			part = covering[0]
		}
		part.First, part.End = at, min(part.End, end, s.next())
		if !visit(part) {
			break
		}
		at = part.End
		covering = slices.DeleteFunc(covering, func(h Hit) bool { return h.End <= at })
	}
	return nil
}

// insert adds an entry to a list in the order of the deltas, unless the one before it hides the rest of it.
func insert(list []Hit, hit Hit) []Hit {
	i, _ := slices.BinarySearchFunc(list, hit.Delta.ID, func(h Hit, id uint64) int { return cmp.Compare(h.Delta.ID, id) })
	if i > 0 && list[i-1].End >= hit.End {
		return list
	}
	return slices.Insert(list, i, hit)
}
