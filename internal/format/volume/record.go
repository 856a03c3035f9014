package volume

import "strings"

// The primary writes a barrier into its log when its layout has changed. The token of that barrier is the layout
// record. A replica changes its layout when its replay has reached the record, so a position has one layout on all
// members.

// recordPrefix begins the token of a layout record. The text of the layout follows.
const recordPrefix = "layout:"

// RecordOf returns the token of the layout record for l.
func RecordOf(l Layout) string { return recordPrefix + l.String() }

// ParseRecord returns the layout of a layout record; nil for another token.
func ParseRecord(token string) Layout {
	text, ok := strings.CutPrefix(token, recordPrefix)
	if !ok {
		return nil
	}
	if l, err := Parse(text); err == nil {
		return l
	}
	return nil
}

// AfterRecord returns the layout that a replica with l has after a record: it gets the additions and the holes of the record.
// A record that l has passed changes nothing, and neither does one with other volumes.
func AfterRecord(l Layout, record Layout) (next Layout) {
	for _, o := range Overlaps(l, record) {
		switch {
		case o.A.Hole || o.B.Hole:
			o.A = Segment{Hole: true, Len: o.A.Len}
		case o.A.Volume != o.B.Volume:
			return l
		}
		next = next.with(o.A)
	}
	longer := l
	if record.Size() > l.Size() {
		longer = record
	}
	for p := range longer.Pieces(next.Size(), longer.Size()) {
		// A volume that is removed has no later part either.
		own, _ := next.Find(p.Volume)
		v, _ := longer.Find(p.Volume)
		removed := v.Start < p.Addr && (own.Size == 0 || own.Start != v.Start)
		if p.Hole || removed {
			next = next.Pad(p.Addr + p.Len)
		} else {
			next = next.with(Segment{Volume: p.Volume, Len: p.Len})
		}
	}
	return next
}
