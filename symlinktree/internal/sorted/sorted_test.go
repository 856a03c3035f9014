package sorted

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"mars/internal/testkit/testutil"
)

type item struct{ Path, Value string }

func (i item) Key() string { return i.Path }

// TestList compares random changes of a sorted list with those of a map. Earlier versions of the list do not change.
func TestList(t *testing.T) {
	rnd := rand.New(rand.NewPCG(uint64(testutil.Seed(t)), 1))
	want := map[string]string{}
	var list List[item]
	var before List[item]
	var beforeItems []item
	for i := range 5000 {
		path := fmt.Sprintf("link-%04d", rnd.IntN(1000))
		if rnd.IntN(3) == 0 {
			list = Without(list, path)
			delete(want, path)
		} else {
			list = With(list, item{Path: path, Value: fmt.Sprint(i)})
			want[path] = fmt.Sprint(i)
		}
		if v, ok := Get(list, path); ok != (want[path] != "") || v.Value != want[path] {
			t.Fatalf("change %d: %s is %q, want %q", i, path, v.Value, want[path])
		}
		if i%1000 == 500 {
			before, beforeItems = list, slices.Collect(All(list))
		}
	}
	items := slices.Collect(All(list))
	if len(items) != len(want) || Len(list) != len(want) {
		t.Fatalf("%d items, count %d, want %d", len(items), Len(list), len(want))
	}
	for i, e := range items {
		if e.Value != want[e.Path] || (i > 0 && items[i-1].Path >= e.Path) {
			t.Errorf("item %d is %v after %v, want value %q", i, e, items[max(0, i-1)], want[e.Path])
		}
	}
	if !slices.Equal(slices.Collect(All(before)), beforeItems) || !slices.Equal(slices.Collect(All(Of(slices.Clone(items)))), items) {
		t.Error("an earlier version of the list has changed, or Of returns a different list")
	}
}
