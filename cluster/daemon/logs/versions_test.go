package logs

import (
	"log/slog"
	"testing"
	"time"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A node that has left the resource does not restore version links that the others have deleted.
func TestRelinkAfterLeaving(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	r := &replica.Replica{Node: "a", Res: "r0", Tree: tree, Log: slog.New(slog.DiscardHandler)}
	if err := tree.Set(schema.Size.Of(r.Res).Path, "4096"); err != nil {
		t.Fatal(err)
	}
	vs := NewVersions(r.Init(), nil, time.Second)
	link := symlinktree.NewVersion(1, "a", 5, "")
	for _, member := range []bool{false, true} {
		if member {
			if err := tree.Set(schema.Disk.Of(r.Res, "a").Path, "/dev/disk"); err != nil {
				t.Fatal(err)
			}
		}
		vs.Relink([]symlinktree.Version{link})
		if _, there := tree.Get(schema.Version.Of(r.Res, 1, "a").Path); there != member {
			t.Errorf("member: %v; its link was restored: %v", member, there)
		}
	}
}

// The version link of the previous log is missing on all nodes: the link of the next log is copied from a member that
// was at the same position.
func TestVersionFromMembers(t *testing.T) {
	previous := symlinktree.NewVersion(1, "a", 100, "").String()
	one := symlinktree.NewVersion(2, "a", 70, previous)
	further := symlinktree.NewVersion(2, "a", 90, previous)
	computed := symlinktree.NewVersion(2, "a", 70, "")
	for _, c := range []struct {
		name  string
		links map[string]symlinktree.Version
		want  symlinktree.Version
		ok    bool
	}{
		{"a member is at the position", map[string]symlinktree.Version{"a": further, "c": one}, one, true},
		{"no member was there", map[string]symlinktree.Version{"a": further}, computed, false},
		{"no member has the previous link", map[string]symlinktree.Version{"a": symlinktree.NewVersion(2, "a", 90, "")}, computed, true},
		{"no member has a link", nil, computed, true},
	} {
		if got, ok := versionFromMembers(c.links, computed); got != c.want || ok != c.ok {
			t.Errorf("%s: %v, %v; want %v, %v", c.name, got, ok, c.want, c.ok)
		}
	}
}
