package rules

import (
	"testing"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

func TestSettleMinCopies(t *testing.T) {
	const off, ofOlderVersion, byDefault = `{"switch":"off"}`, `{"switch":"on"}`, `{"switch":"on","min_copies":2,"min_copies_is_default":true}`
	const refused = -1
	for name, c := range map[string]struct {
		stored                     string
		copies, mode, chosen, want int
	}{
		"a spare copy":                           {off, 3, 1, 0, 2},
		"no spare copy":                          {off, 2, 1, 0, refused},
		"a stated value":                         {off, 2, 1, 1, 1},
		"the default follows the mode":           {byDefault, 4, 2, 0, 3},
		"a higher mode uses the spare copy":      {byDefault, 3, 2, 0, refused},
		"the default stays when a copy has left": {byDefault, 2, 1, 0, 2},
		"the limits of version 0.7 stay":         {ofOlderVersion, 2, 1, 1, 0},
		"asynchronous mode":                      {byDefault, 2, 0, 0, 0},
	} {
		tree := memtree.Tree{}.With("sync-mode", "sync,1", "defaults/auto-failover", c.stored)
		for _, host := range "abcd"[:c.copies] {
			tree = tree.With("data-"+string(host), "/dev/disk")
		}
		set := schema.FailoverSettings{Switch: schema.FailoverOn, MinCopies: c.chosen}
		got, err := SettleMinCopies(tree, "r", symlinktree.SyncMode{Members: c.mode}, set)
		if err != nil {
			got.MinCopies = refused
		}
		if got.MinCopies != c.want {
			t.Errorf("%s: min-copies is %d, want %d: %v", name, got.MinCopies, c.want, err)
		}
	}
}
