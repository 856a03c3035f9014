package rules

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/memtree"
)

func TestRoomForRestorePoint(t *testing.T) {
	const most = snapshot.MaxRestorePoints
	for name, c := range map[string]struct {
		named, kept, limit int
		want               string
	}{
		"ten years":               {3653, 3653, most, "<nil>"},
		"the last one":            {most - 1, most - 1, most, "<nil>"},
		"one more":                {most, 0, most, "r has reached the limit"},
		"deleted on another node": {0, most, most, "b has reached the limit"},
	} {
		state := schema.TimelineState{Keep: 1, Marks: c.kept, MaxMarks: c.limit}
		tree := memtree.Tree{schema.Disk.Of("r", "b").Path: "/dev/b", schema.Retained.Of("r", "b").Path: state.String()}
		for i := range c.named {
			tree[schema.Mark.Of("r", fmt.Sprint("day", i)).Path] = "1.000000000,log-000000001-a,0"
		}
		if got := fmt.Sprint(CheckRoomForRestorePoint(tree, "r")); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %q", name, got, c.want)
		}
	}
}
