package scrub

import (
	"strings"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
)

// Members take the removal of a volume at different times, also during a run. So each member leaves out all holes that it
// knows when it begins to read, and publishes how many bytes remain. The primary knows a hole first, and holes only grow.
// So a member has left out the holes of the primary if its amount is the one that the primary expects.

// knownLayout returns the layout of a replica, with the removals that it has not taken yet.
func knownLayout(own, published volume.Layout) volume.Layout {
	known := own
	for _, o := range volume.Overlaps(own, published) {
		if o.B.Hole && !o.A.Hole && o.A.Volume != volume.First {
			known = known.Remove(o.A.Volume)
		}
	}
	return known
}

// holes returns the holes of a layout. It joins adjacent ones, because members differ in where they divide them.
func holes(l volume.Layout) (list []extent.Range) {
	for p := range l.Pieces(0, l.Size()) {
		switch last := len(list) - 1; {
		case !p.Hole:
		case last >= 0 && list[last].Off+list[last].Len == p.Addr:
			list[last].Len += p.Len
		default:
			list = append(list, extent.Range{Off: p.Addr, Len: p.Len})
		}
	}
	return list
}

// withoutHoles returns the parts of some spans that lie outside the holes of a layout.
func withoutHoles(l volume.Layout, spans ...extent.Range) (list schema.Spans) {
	for _, s := range spans {
		end := s.Off + s.Len
		for p := range l.Pieces(s.Off, s.Len) {
			if !p.Hole {
				continue
			}
			if s.Off < p.Addr {
				list = append(list, extent.Range{Off: s.Off, Len: p.Addr - s.Off})
			}
			s.Off = p.Addr + p.Len
		}
		if s.Off < end {
			list = append(list, extent.Range{Off: s.Off, Len: end - s.Off})
		}
	}
	return list
}

// amountBefore returns how many bytes a member reads before an address, in a run that covers only some spans or, if there
// are none, everything.
func amountBefore(l volume.Layout, only schema.Spans, addr int64) (n int64) {
	if len(only) == 0 {
		only = schema.Spans{{Len: addr}}
	}
	for _, s := range withoutHoles(l, only...) {
		n += min(max(0, addr-s.Off), s.Len)
	}
	return n
}

// readOtherVolumes reports whether a member that is done has read a volume that this primary has removed.
func (f leadFacts) readOtherVolumes(m memberFacts) bool {
	return !f.layout.IsPlain() && m.scan.State == schema.ScanDone && m.scan.Total != amountBefore(f.layout, f.Run.Only, m.scan.Size)
}

// lacks says which volumes a member has no copy of, although it has the others; "" if there are none.
func (v survey) lacks(m string) string {
	names := lists.Map(diskstate.Lacks(v.links, v.res, m), func(lacking volume.Volume) string {
		return volume.DeviceName(v.res, lacking.Name)
	})
	if len(names) == 0 {
		return ""
	}
	return "it has no copy of " + strings.Join(names, ", ")
}
