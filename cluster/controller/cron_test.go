package controller

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

const (
	pruned  = symlinktree.Resource("r")
	lastLog = 260
)

// afterRotations returns the tree of a single primary a that has fresh links of all its logs, and only the last file.
func afterRotations(t *testing.T) *symlinktree.Tree {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root := t.TempDir()
	must(os.Mkdir(filepath.Join(root, pruned.Dir()), 0o700))
	must(os.WriteFile(filepath.Join(root, schema.Log.Of(pruned, lastLog, "a").Path), nil, 0o600))
	links := map[string]string{
		schema.Primary.Of(pruned).Path:     "a",
		schema.Disk.Of(pruned, "a").Path:   "/disk",
		schema.Replay.Of(pruned, "a").Path: symlinktree.Replay{Seq: lastLog, Origin: "a"}.String(),
	}
	for n := 1; n <= lastLog; n++ {
		links[schema.Version.Of(pruned, n, "a").Path] = symlinktree.NewVersion(n, "a", 100, links[schema.Version.Of(pruned, n-1, "a").Path]).String()
	}
	for path, value := range links {
		must(vfs.OS.Symlink(value, filepath.Join(root, path), time.Now()))
	}
	tree, err := symlinktree.Open(root, symlinktree.Options{Node: "a"})
	must(err)
	return tree
}

// TestPruneLinks: marsd leaves links alone for two windows, and removes them in a later pass.
func TestPruneLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const window = 10 * pruneInterval
		tree := afterRotations(t)
		go RunMaintenance(t.Context(), Node{Tree: tree, Log: slog.New(slog.DiscardHandler)}, Maintenance{AliveWindow: window / 2})
		began := time.Now()
		for _, c := range []struct {
			after time.Duration
			log   int
			stays bool
		}{
			{2*window - pruneInterval, 1, true},
			{2*window + pruneInterval, 1, false},
			{2*window + pruneInterval, lastLog, true},
		} {
			synctest.Sleep(c.after - time.Since(began))
			if _, exists := tree.Get(schema.Version.Of(pruned, c.log, "a").Path); exists != c.stays {
				t.Errorf("after %v the link of log %d exists: %v, want %v", c.after, c.log, exists, c.stays)
			}
		}
	})
}
