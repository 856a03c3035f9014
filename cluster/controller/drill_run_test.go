package controller

import (
	"math"
	"testing"

	"mars/cluster/model/space"
)

func TestCheckRoom(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		room   space.ResyncRoom
		used   int64
		goesOn bool
	}{
		"unknown space":          {space.ResyncRoom{Limit: math.MaxInt64, Left: math.MaxInt64}, gib, true},
		"enough":                 {space.ResyncRoom{Limit: 100 * gib, Left: 2 * gib}, gib, true},
		"a small file system":    {space.ResyncRoom{Limit: gib, Left: gib / 4}, 0, true},
		"others would lose":      {space.ResyncRoom{Limit: 100 * gib, Left: gib / 2}, 0, false},
		"no space at all":        {space.ResyncRoom{}, 0, false},
		"it has used the budget": {space.ResyncRoom{Limit: 100 * gib, Left: 50 * gib}, 101 * gib, false},
	} {
		if err := checkRoom(c.room, c.used); (err == nil) != c.goesOn {
			t.Errorf("%s: %v", name, err)
		}
	}
}
