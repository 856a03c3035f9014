package extent

import "slices"

// Union returns the bytes that are in l or in other.
func (l Ranges) Union(other Ranges) Ranges {
	union := slices.Clone(l)
	for _, r := range other {
		union.Add(r)
	}
	return union
}

// Intersect returns the bytes that are in both l and other.
func (l Ranges) Intersect(other Ranges) Ranges { return l.partsBy(other, true) }

// Subtract returns the bytes of l that are not in other.
func (l Ranges) Subtract(other Ranges) Ranges { return l.partsBy(other, false) }

// partsBy returns the parts of l that other covers, or those that it does not cover.
func (l Ranges) partsBy(other Ranges, wantCovered bool) (parts Ranges) {
	for _, r := range l {
		for part, covered := range other.Split(r) {
			if covered == wantCovered {
				parts.Add(part)
			}
		}
	}
	return parts
}
