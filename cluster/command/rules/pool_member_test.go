package rules

import (
	"path"
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/memtree"
)

// A new disk is declared equal only while replay from the first log can make it so.
func TestBeginsWithZeroes(t *testing.T) {
	created := memtree.Tree{}.With(
		"placement", `{"size":1048576,"log":1,"creator":"aaaaaaaa","replicas":[{"host":"a","id":"aaaaaaaa"},`+
			`{"host":"b","id":"bbbbbbbb"},{"host":"c","id":"cccccccc","replaces":"b"},{"host":"d","id":"dddddddd","added":true}]}`,
		"size", "1048576", "primary", "a", "data-a", "/p/mars.r.aaaaaaaa",
		"replay-a", "log-000000001-a,8192,0")
	if !beginsWithZeroes(created, "r", "b") || beginsWithZeroes(created, "r", "c") || beginsWithZeroes(created, "r", "d") {
		t.Error("only the first replicas begin without a copy")
	}
	for link, value := range map[string]string{
		"replay-a": "log-000000002-a,0,0", "size": "2097152", "data-a": "/dev/vg/r", "primary": "(none)",
		"actual-a/has-emergency": "1",
	} {
		if beginsWithZeroes(created.With(link, value), "r", "b") {
			t.Errorf("no copy although %s is %s", link, value)
		}
	}
}

// A member that leaves keeps the links of its device only while it is a diskless client.
func TestLeavingDisklessClient(t *testing.T) {
	closed := memtree.Tree{}.With("actual-a/epoch", "1", "actual-a/is-attached", "0", "local-a/attach-fuse", "1")
	for want, tree := range map[string]memtree.Tree{"attach-fuse epoch is-attached": closed, "is-attached": closed.With("open-a", `{"id":"1"}`)} {
		var removed []string
		for _, op := range append(PlanLeave(tree, "r", "a"), PlanForgetSettings(tree, "r", "a")...) {
			removed = append(removed, path.Base(op.Path))
		}
		slices.Sort(removed)
		if strings.Join(removed, " ") != want {
			t.Errorf("removed %v, want %s", removed, want)
		}
	}
}
