package symlinktree

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"mars/internal/testkit/testutil"
	"mars/symlinktree/internal/sorted"
)

// TestSorted compares random changes of a sorted list with those of a map. Earlier versions of the list do not change.
func TestSorted(t *testing.T) {
	rnd := rand.New(rand.NewPCG(uint64(testutil.Seed(t)), 1))
	want := map[string]string{}
	var list sorted.List[Entry]
	var before sorted.List[Entry]
	var beforeItems []Entry
	for i := range 5000 {
		path := fmt.Sprintf("link-%04d", rnd.IntN(1000))
		if rnd.IntN(3) == 0 {
			list = sorted.Without(list, path)
			delete(want, path)
		} else {
			list = sorted.With(list, Entry{Path: path, Value: fmt.Sprint(i)})
			want[path] = fmt.Sprint(i)
		}
		if v, ok := sorted.Get(list, path); ok != (want[path] != "") || v.Value != want[path] {
			t.Fatalf("change %d: %s is %q, want %q", i, path, v.Value, want[path])
		}
		if i%1000 == 500 {
			before, beforeItems = list, slices.Collect(sorted.All(list))
		}
	}
	items := slices.Collect(sorted.All(list))
	if len(items) != len(want) || sorted.Len(list) != len(want) {
		t.Fatalf("%d items, count %d, want %d", len(items), sorted.Len(list), len(want))
	}
	for i, e := range items {
		if e.Value != want[e.Path] || i > 0 && items[i-1].Path >= e.Path {
			t.Errorf("item %d is %v after %v, want value %q", i, e, items[max(0, i-1)], want[e.Path])
		}
	}
	if !slices.Equal(slices.Collect(sorted.All(before)), beforeItems) || !slices.Equal(slices.Collect(sorted.All(sorted.Of(slices.Clone(items)))), items) {
		t.Error("an earlier version of the list has changed, or sorted.Of returns a different list")
	}
}

// A change of one link costs about the same however many links and directories there are.
func TestCostOfOneChange(t *testing.T) {
	cost := func(links, dirs int) uint64 {
		list := make([]Entry, links)
		for i := range list {
			list[i].Path = fmt.Sprintf("resource-r/link-%07d", i)
		}
		subs := []*node{{path: "resource-r", links: sorted.Of(list)}}
		for i := range dirs {
			subs = append(subs, &node{path: fmt.Sprintf("resource-s%07d", i)})
		}
		top := &node{subs: sorted.Of(subs)}
		var a, b runtime.MemStats
		runtime.ReadMemStats(&a)
		const changes = 100
		for i := range changes {
			top = top.apply([]change{{Entry: Entry{Path: fmt.Sprintf("resource-r/link-%07d", i*links/changes), Value: "new"}}})
		}
		runtime.ReadMemStats(&b)
		return (b.TotalAlloc - a.TotalAlloc) / changes
	}
	if few, many := cost(2000, 100), cost(200_000, 10_000); many > 16<<10 || many > 8*few {
		t.Errorf("a change of one link copies %d bytes with 200,000 links, %d with 2,000", many, few)
	}
}
