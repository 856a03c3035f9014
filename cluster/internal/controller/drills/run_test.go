package drills

import (
	"math"
	"testing"

	"mars/cluster/internal/model/budget"
)

func TestCheckRoom(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		room   budget.Room
		used   int64
		goesOn bool
	}{
		"unknown space":          {budget.Room{Limit: math.MaxInt64, Left: math.MaxInt64}, gib, true},
		"enough":                 {budget.Room{Limit: 100 * gib, Left: 2 * gib}, gib, true},
		"a small file system":    {budget.Room{Limit: gib, Left: gib / 4}, 0, true},
		"others would lose":      {budget.Room{Limit: 100 * gib, Left: gib / 2}, 0, false},
		"no space at all":        {budget.Room{}, 0, false},
		"it has used the budget": {budget.Room{Limit: 100 * gib, Left: 50 * gib}, 101 * gib, false},
	} {
		if err := checkRoom(c.room, c.used); (err == nil) != c.goesOn {
			t.Errorf("%s: %v", name, err)
		}
	}
}
