package ops

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mars/cluster/command/control"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

const pruned = symlinktree.Resource("r")

// afterRotations returns the tree of a primary a that has the version links of all its logs, and only the last ten
// files. b stands in the log with the number other; 0: it is joining.
func afterRotations(t *testing.T, last, other int) *symlinktree.Tree {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root := t.TempDir()
	check(os.Mkdir(filepath.Join(root, pruned.Dir()), 0o700))
	link := func(path, value string) { check(os.Symlink(value, filepath.Join(root, path))) }
	link(schema.Primary.Of(pruned).Path, "a")
	for host, seq := range map[string]int{"a": last, "b": other} {
		link(schema.Disk.Of(pruned, host).Path, "/disk")
		if seq > 0 {
			link(schema.Replay.Of(pruned, host).Path, symlinktree.Replay{Seq: seq, Origin: "a"}.String())
		}
		version := ""
		for n := 1; n <= seq; n++ {
			version = symlinktree.NewVersion(n, "a", 100, version).String()
			link(schema.Version.Of(pruned, n, host).Path, version)
		}
	}
	for n := last - 9; n <= last; n++ {
		check(os.WriteFile(filepath.Join(root, schema.Log.Of(pruned, n, "a").Path), nil, 0o600))
	}
	tree, err := symlinktree.Open(root, symlinktree.Options{Node: "a"})
	check(err)
	return tree
}

// TestPruneLinks: only old links of deleted logs go, and none that relates the members.
func TestPruneLinks(t *testing.T) {
	for _, c := range []struct {
		name        string
		last, other int
		window      time.Duration
		firstKept   int
	}{
		{"few links wait for cron", 30, 30, 0, 1},
		{"many links", 150, 150, 0, 140},
		{"they are young", 150, 150, time.Hour, 1},
		{"a member is away", 300, 20, 0, 19},
		{"a member is joining", 300, 0, 0, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			tree := afterRotations(t, c.last, c.other)
			s := control.InDaemon("cron", tree, control.Env{}, slog.New(slog.DiscardHandler))
			s.Window = c.window
			for range 2 { // the second run removes the tombstones of the first
				if err := PruneLinks(s); err != nil {
					t.Fatal(err)
				}
			}
			for n := 1; n <= c.last; n++ {
				link, exists := tree.Entry(schema.Version.Of(pruned, n, "a").Path)
				if exists != (n >= c.firstKept) || link.IsDeleted() {
					t.Fatalf("the link of log %d is %q, want links from %d on and no tombstones", n, link.Value, c.firstKept)
				}
			}
			if logs := s.Logs().List(string(pruned)); len(logs) != 10 {
				t.Errorf("%d logs are left, want all 10", len(logs))
			}
		})
	}
}
