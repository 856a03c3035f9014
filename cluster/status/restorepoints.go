package status

import (
	"cmp"
	"slices"

	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
	"mars/symlinktree"
)

// RestorePoints returns the named restore points of the tree, and those that only the recovery window of this node
// still keeps, oldest first.
func RestorePoints(t symlinktree.Reader, r symlinktree.Resource, own timeline.Timeline) []timeline.RestorePoint {
	list := slices.Clone(own.RestorePoints)
	for at := range schema.Mark.Row.In(t.List(r.Dir())) {
		m, ok := schema.Mark.Of(r, at.Key).Lookup(t)
		if ok && !slices.ContainsFunc(list, func(k timeline.RestorePoint) bool { return k.Name == at.Key && k.At == m.At }) {
			list = append(list, timeline.RestorePoint{Name: at.Key, Place: timeline.Place{At: m.At, Time: m.Time.Time()}})
		}
	}
	slices.SortStableFunc(list, func(a, b timeline.RestorePoint) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Name, b.Name))
	})
	return list
}
