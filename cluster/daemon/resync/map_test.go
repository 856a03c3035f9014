package resync

import (
	"errors"
	"testing"

	"mars/cluster/model/history"
	"mars/device"
	"mars/logfile"
	"mars/symlinktree"
)

// TestLimitToDisk: what this disk lacks differs as well, although both members have it in their common logs.
func TestLimitToDisk(t *testing.T) {
	one, two := logfile.Name{Seq: 1, Host: "a"}, logfile.Name{Seq: 2, Host: "a"}
	for _, c := range []struct {
		base logfile.Position
		disk symlinktree.Replay
		want logfile.Position
	}{
		{logfile.Position{Log: one, Offset: 60}, symlinktree.Replay{Seq: 1, Origin: "a", Min: 50, Len: 20}, logfile.Position{Log: one, Offset: 50}},
		{logfile.Position{Log: one, Offset: 60}, symlinktree.Replay{Seq: 1, Origin: "a", Min: 90}, logfile.Position{Log: one, Offset: 60}},
		{logfile.Position{Log: one, Offset: 60}, symlinktree.Replay{Seq: 2, Origin: "a", Min: 5}, logfile.Position{Log: one, Offset: 60}},
	} {
		if got := limitToDisk(c.base, c.disk); got != c.want {
			t.Errorf("%v with the disk at %v: %v, want %v", c.base, c.disk, got, c.want)
		}
	}
	// If the disk is a whole log behind, the changes are unknown.
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "b"})
	if err == nil {
		err = tree.Set("resource-r0/version-000000001-a", symlinktree.NewVersion(1, "a", 100, "").String())
	}
	if err != nil {
		t.Fatal(err)
	}
	h := history.Read(tree.Snapshot(), "r0")
	if _, err := changedSince(h, "a", one, limitToDisk(logfile.Position{Log: two, Offset: 7}, symlinktree.Replay{Seq: 1, Origin: "a", Min: 5})); !errors.Is(err, device.ErrChangesUnknown) {
		t.Errorf("a disk after the common logs: %v, want ErrChangesUnknown", err)
	}
}
