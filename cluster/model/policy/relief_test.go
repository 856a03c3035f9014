package policy

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// The result names the first writers beside a, and whether one of them is back.
func TestRelief(t *testing.T) {
	for members, want := range map[string]string{
		"primary, keeps stored drained":                    "b",
		"primary, keeps stored":                            "",
		"keeps, keeps stored":                              "", // no drain has begun it
		"keeps second, keeps stored drained":               "b",
		"keeps second, keeps stored":                       "b back",
		"keeps second, keeps":                              "b back",
		"keeps second, keeps stored down":                  "b",
		"keeps second, keeps stored drained gone":          "", // a is the only writer now
		"keeps second, keeps stored drained leaves":        "",
		"keeps second, keeps stored drained, keeps second": "b",
		"keeps second,":                                    "",
	} {
		r := resourceOf(members)
		relief := r.Relief(memtree.Tree{}, r.Members[0])
		got := strings.Join(relief.FirstWriters, " ")
		if relief.FirstIsBack {
			got += " back"
		}
		if got != want {
			t.Errorf("%s: %q, want %q", members, got, want)
		}
	}
}

func TestReservationsHaveOneOrder(t *testing.T) {
	tree := memtree.Tree{}
	put := func(path, text string) { tree[path] = text }
	add := func(r symlinktree.Resource, target string, reserved int64, archive schema.ArchiveState) {
		put(r.Dir()+"/data-a", "/disk")
		put(schema.WantedArchive.Of(r).To(schema.ArchiveWish{Target: target, Keep: 3600}))
		put(schema.Wishes.Of(r, "a").To(schema.WishState{Reserved: reserved}))
		put(schema.Archived.Of(r, "a").To(archive))
	}
	add("elsewhere", "u", 1, schema.ArchiveState{Keep: 3600, From: 1})
	add("new1", "t", 10, schema.ArchiveState{})
	add("new2", "t", 100, schema.ArchiveState{})
	add("running", "t", 1000, schema.ArchiveState{Keep: 3600})
	add("stored", "t", 10000, schema.ArchiveState{Keep: 3600, From: 1})
	for r, want := range map[symlinktree.Resource]int64{"running": 10000, "new1": 11000, "new2": 11010} {
		if got := reservedBefore(tree, r, "a", "t"); got != want {
			t.Errorf("%d bytes are reserved before %s, want %d", got, r, want)
		}
	}
}
