package desired

import (
	"testing"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

// finishedByHand returns a cluster with three voters, a default, and the resource r.
func finishedByHand() memtree.Tree {
	t := memtree.Tree{schema.NewResources.Path: `{"verify-interval":"7d"}`}
	path, value := schema.Voters.To(schema.VoterGroup{ID: 1, Nodes: []string{"a", "b", "c"}})
	t[path] = value
	return t.With("size", "2097152", "sync-mode", "sync,1", "defaults/service-mount", `{"path":"/srv/r"}`)
}

func TestLeftByApply(t *testing.T) {
	for _, c := range []struct {
		resource, key, want string
		isLeft              bool
	}{
		{"r", "sync-mode", "sync 1", false},
		{"r", "sync-mode", "sync 2", true},
		{"r", "size", "2M", false},
		{"r", "size", "1M", false}, // it has grown further
		{"r", "size", "3M", true},
		{"r", "volumes.wal", "1M", true},
		{"r", "mount", "/srv/r", false},
		{"r", "volumes.wal.mount", "/srv/wal", true},
		{"r", "volumes.wal.mount", "off", false},
		{"missing", "size", "1M", true},
		{WholeCluster, "voters", "3", false},
		{WholeCluster, "voters", "5", true},
		{WholeCluster, "voters", "a b c", false},
		{WholeCluster, "voters", "a b d", true},
		{WholeCluster, "defaults.verify-interval", "7d", false},
		{WholeCluster, "defaults.verify-interval", "", true},
	} {
		record := schema.UnfinishedCommand{Resources: []string{c.resource}, Wants: map[string]map[string]string{c.resource: {c.key: c.want}}}
		if left := LeftByApply(finishedByHand(), record); (len(left) > 0) != c.isLeft {
			t.Errorf("%+v: %q are left", c, left)
		}
	}
}

// Version 0.6 has recorded no values, so only a missing resource proves that work is left.
func TestLeftWithoutValues(t *testing.T) {
	record := schema.UnfinishedCommand{Resources: []string{WholeCluster, "r", "missing"}}
	for _, left := range [][]string{LeftByApply(finishedByHand(), record), LeftByRestore(finishedByHand(), record)} {
		if len(left) != 1 || left[0] != "missing" {
			t.Errorf("%q are left", left)
		}
	}
}

func TestPartialRecordStays(t *testing.T) {
	if left := LeftByApply(finishedByHand(), schema.UnfinishedCommand{Resources: []string{"r"}, Partial: true}); len(left) == 0 {
		t.Error("the resources that did not fit into the record count as finished")
	}
}

func TestLeftByRestore(t *testing.T) {
	empty := finishedByHand().With("placement", `{"creator":"aaaaaaaa"}`)
	for name, c := range map[string]struct {
		tree   memtree.Tree
		isLeft bool
	}{
		"it was never written": {empty, true},
		"it was restored":      {empty.With("defaults/origin", `{"creator":"aaaaaaaa","dir":"r.1"}`), false},
		"it lacks settings":    {finishedByHand().With("defaults/unconfigured", "restore"), true},
	} {
		if left := LeftByRestore(c.tree, schema.UnfinishedCommand{Resources: []string{"r"}}); (len(left) > 0) != c.isLeft {
			t.Errorf("%s: %q are left", name, left)
		}
	}
}
