package extent

import (
	"slices"

	"mars/internal/format/logrecord"
)

// The outline of an Index outlasts its memtables. It tells which sections of the logs cannot have a record for a range,
// so that a search reads only the others. It takes 2 KiB for 4 MiB of log, or for 1,024 small records.

const (
	summaryLog      = 4 << 20 // bytes of log at which a summary is full
	summaryGranules = 1024    // likewise for the granules that it has got
	granuleSize     = 64 << 10
	longExtent      = 16 * granuleSize // a longer one does not enter the filter

	filterOrder  = 14 // a filter has 2^14 bits, and wrongly has one granule in 400
	filterProbes = 4
)

// Section is the records [Start, End) of a log.
type Section struct {
	Log        logrecord.Name
	Start, End int64
}

// summary has the places that the records of a section write, and some more. Only the newest one changes.
type summary struct {
	Section
	granules int
	long     Range                         // covers all long extents
	filter   [1 << filterOrder / 64]uint64 // a Bloom filter of the granules of the others
}

// bitsOf returns the bits of a granule in a filter. The hash is the last step of SplitMix64.
func bitsOf(granule int64) (bits [filterProbes]uint64) {
	h := uint64(granule) + 0x9e3779b97f4a7c15
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	h ^= h >> 31
	for i := range bits {
		bits[i] = h % (1 << filterOrder)
		h >>= filterOrder
	}
	return bits
}

func (s *summary) add(r Range) {
	switch {
	case r.Len == 0:
	case r.Len <= longExtent:
		for g := r.Off / granuleSize; g*granuleSize < r.End(); g++ {
			s.granules++
			for _, bit := range bitsOf(g) {
				s.filter[bit/64] |= 1 << (bit % 64)
			}
		}
	case s.long.Len == 0:
		s.long = r
	default:
		s.long = Between(min(s.long.Off, r.Off), max(s.long.End(), r.End()))
	}
}

func (s *summary) mayWrite(r Range) bool {
	isClear := func(bit uint64) bool { return s.filter[bit/64]&(1<<(bit%64)) == 0 }
	for g := r.Off / granuleSize; g*granuleSize < r.End(); g++ {
		bits := bitsOf(g)
		if !slices.ContainsFunc(bits[:], isClear) {
			return true
		}
	}
	return s.long.Overlaps(r.Off, r.Len)
}

// takes reports whether a record continues the summary, and that has room.
func (s *summary) takes(record Section) bool {
	full := s.End-s.Start >= summaryLog || s.granules >= summaryGranules
	return !full && s.End == record.Start && s.Log == record.Log
}

// outline is a list of summaries in log order. Its elements are never replaced, so a copy of the slice stays valid.
type outline struct {
	list  []*summary
	limit int // of summaries; 0: there is no outline
}

func (o *outline) add(record Section, r Range) {
	if o.limit == 0 {
		return
	}
	if len(o.list) == 0 || !o.list[len(o.list)-1].takes(record) {
		if len(o.list) == o.limit {
			o.list = slices.Clone(o.list[1+o.limit/16:])
		}
		o.list = append(o.list, &summary{Section: record})
	}
	newest := o.list[len(o.list)-1]
	newest.End = record.End
	newest.add(r)
}

// KeepOutline makes the index outline its records from now on, in up to half the memory of its extents.
func (x *Index) KeepOutline() {
	const extentsOfSummary, least = 32, 64
	x.mu.Lock()
	defer x.mu.Unlock()
	x.outline.limit = max(least, int(x.limit)/2/extentsOfSummary)
}

// TrimOutline drops the oldest logs from the outline as long as they are gone.
func (x *Index) TrimOutline(gone func(logrecord.Name) bool) {
	for {
		x.mu.RLock()
		list := x.outline.list
		x.mu.RUnlock()
		if len(list) == 0 || !gone(list[0].Log) {
			return
		}
		x.mu.Lock()
		x.outline.list = slices.DeleteFunc(slices.Clone(x.outline.list), func(s *summary) bool { return s.Log == list[0].Log })
		x.mu.Unlock()
	}
}

// Narrow returns the parts of a section that can have a record for r, in order. They include all that the outline lacks.
func (x *Index) Narrow(rest Section, r Range) (parts []Section) {
	var newest summary
	x.mu.RLock()
	list := x.outline.list
	if len(list) > 0 {
		newest = *list[len(list)-1]
	}
	x.mu.RUnlock()
	for i, s := range list {
		if i == len(list)-1 {
			s = &newest
		}
		start, end := max(s.Start, rest.Start), min(s.End, rest.End)
		if s.Log != rest.Log || start >= end {
			continue
		}
		if rest.Start < start {
			parts = append(parts, Section{rest.Log, rest.Start, start})
		}
		if s.mayWrite(r) {
			parts = append(parts, Section{rest.Log, start, end})
		}
		rest.Start = end
	}
	if rest.Start < rest.End {
		parts = append(parts, rest)
	}
	return parts
}
