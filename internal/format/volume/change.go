package volume

import (
	"slices"

	"mars/internal/format/logrecord"
	"mars/internal/format/value"
)

// with returns l with one more segment, which it joins with the last one if they are alike.
func (l Layout) with(s Segment) Layout {
	if s.Len <= 0 {
		return l
	}
	l = slices.Clone(l)
	if n := len(l) - 1; n >= 0 && l[n].Volume == s.Volume && l[n].Hole == s.Hole && l[n].Removed == s.Removed {
		l[n].Len += s.Len
		return l
	}
	return append(l, s)
}

// Grow returns the layout in which a volume has this size. It adds the volume if that is new, and never shrinks one.
func (l Layout) Grow(name string, size int64) Layout {
	return l.with(Segment{Volume: name, Len: size - l.SizeOf(name)})
}

// Pad returns the layout with a hole at its end, so that it has at least this size.
func (l Layout) Pad(size int64) Layout { return l.with(Segment{Hole: true, Len: size - l.Size()}) }

// Cut returns the part of the layout before an address.
func (l Layout) Cut(size int64) (cut Layout) {
	for _, s := range l {
		s.Len = min(s.Len, size)
		cut, size = cut.with(s), size-s.Len
	}
	return cut
}

// Remove returns the layout in which the segments of a volume are holes.
func (l Layout) Remove(name string) (rest Layout) {
	for _, s := range l {
		if s.Volume == name && !s.Hole {
			s = Segment{Hole: true, Len: s.Len}
		}
		rest = rest.with(s)
	}
	return rest
}

// Overlap is a range in which each of two layouts has one segment. Both segments have the length of the range.
type Overlap struct {
	Addr int64
	A, B Segment
}

// Overlaps returns the ranges of the address space that both layouts have.
func Overlaps(a, b Layout) (list []Overlap) {
	a, b = slices.Clone(a), slices.Clone(b)
	for addr := int64(0); len(a) > 0 && len(b) > 0; {
		o := Overlap{addr, a[0], b[0]}
		n := min(a[0].Len, b[0].Len)
		o.A.Len, o.B.Len = n, n
		list = append(list, o)
		addr += n
		a[0].Len -= n
		if a[0].Len == 0 {
			a = a[1:]
		}
		b[0].Len -= n
		if b[0].Len == 0 {
			b = b[1:]
		}
	}
	return list
}

// LeadsTo reports whether adding, growing and removing volumes can turn l into next.
func (l Layout) LeadsTo(next Layout) bool {
	return l.Size() <= next.Size() && l.Reads(next)
}

// Same reports whether each address has the same meaning in both layouts.
func (l Layout) Same(other Layout) bool { return l.LeadsTo(other) && other.LeadsTo(l) }

// Dated returns l, the layout of a primary, as the successor of the published one. Its new holes begin with the log
// now. An older hole keeps its log as long as needed reports that a member has a volume there, and the link has
// room. Without its log, a replica drops the removed volume early.
func (l Layout) Dated(published Layout, now logrecord.Name, needed func(addr, length int64) bool) Layout {
	if dated := l.dated(published, now, needed); len(dated.String()) <= value.MaxLink {
		return dated
	}
	return l.dated(published, now, func(int64, int64) bool { return false })
}

func (l Layout) dated(published Layout, now logrecord.Name, needed func(addr, length int64) bool) (dated Layout) {
	for _, o := range Overlaps(l, published.Grow(First, published.SizeOf(First)+l.Size()-published.Size())) {
		switch {
		case !o.A.Hole:
		case !o.B.Hole:
			o.A.Removed = now
		case needed(o.Addr, o.A.Len):
			o.A.Removed = o.B.Removed
		}
		dated = dated.with(o.A)
	}
	return dated
}

// Follow returns the layout that a replica uses next. It has l, which leads to next. It takes all additions. It keeps a
// removed volume while needed returns true for it and for the log of its removal. It cannot do so if the additions have a
// hole, which may be a part of that volume, or use its name again: then awaited is the last of these logs.
func (l Layout) Follow(next Layout, needed func(v Volume, removed logrecord.Name) bool) (now Layout, awaited logrecord.Name) {
	overlaps := Overlaps(l.Pad(next.Size()), next)
	stays := make(map[string]bool)
	possible := true
	for _, o := range overlaps {
		switch v, _ := l.Find(o.A.Volume); {
		case o.Addr >= l.Size():
			possible = possible && !o.B.Hole && !stays[o.B.Volume]
		case !o.A.Hole && o.B.Hole && needed(v, o.B.Removed):
			stays[v.Name] = true
			if o.B.Removed.Seq > awaited.Seq {
				awaited = o.B.Removed
			}
		}
	}
	for _, o := range overlaps {
		s := o.B
		if possible && !o.A.Hole && stays[o.A.Volume] {
			s = o.A
		}
		s.Removed = logrecord.Name{}
		now = now.with(s)
	}
	if possible {
		return now, logrecord.Name{}
	}
	return now, awaited
}

// Keep returns the layout of a primary that has only the volumes of l that begin before an address, and whose resource
// has the layout published. It takes the growth of its volumes from there. All other additions become holes.
func (l Layout) Keep(before int64, published Layout) Layout {
	kept := l
	for _, v := range l.Volumes() {
		if v.Start >= before {
			kept = kept.Remove(v.Name)
		}
	}
	for p := range published.Pieces(l.Size(), published.Size()) {
		own, has := kept.Find(p.Volume)
		theirs, _ := published.Find(p.Volume)
		if !p.Hole && has && own.Start == theirs.Start && own.Size == p.Off {
			kept = kept.Grow(p.Volume, p.Off+p.Len)
		}
		kept = kept.Pad(p.Addr + p.Len)
	}
	return kept
}

// Reads reports whether a replica with the layout l puts each record of a writer with the other layout into the right
// volume.
func (l Layout) Reads(writer Layout) bool {
	return !slices.ContainsFunc(Overlaps(l, writer), func(o Overlap) bool {
		return !o.B.Hole && (o.A.Hole || o.A.Volume != o.B.Volume)
	})
}
