package symlinktree

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"mars/internal/sys/vfs"
)

// A link with an older stamp than the known one is an edit by hand only if no program of MARS has written it.
func TestOlderLinkOfCommandIsNoEdit(t *testing.T) {
	const path = "resource-r/primary"
	for name, c := range map[string]struct {
		write     func(name string) error
		wantEdits int
	}{
		"ln -s":     {func(name string) error { return os.Symlink("b", name) }, 1},
		"a command": {func(name string) error { return vfs.OS.Symlink("b", name, time.Now().Add(-time.Minute)) }, 0},
	} {
		root := t.TempDir()
		tree := open(t, root, Options{})
		edits := 0
		tree.OnEdit(func(Entry) { edits++ })
		if err := tree.SetAt(path, "a", stampOf(time.Now().Add(time.Hour))); err != nil {
			t.Fatal(err)
		}
		link := filepath.Join(root, path)
		if err := os.Remove(link); err != nil {
			t.Fatal(err)
		}
		if err := c.write(link); err != nil {
			t.Fatal(err)
		}
		if _, err := tree.Rescan(); err != nil {
			t.Fatal(err)
		}
		if value, _ := tree.Get(path); value != "b" || edits != c.wantEdits {
			t.Errorf("%s: the link is %q, with %d edits; want b, with %d", name, value, edits, c.wantEdits)
		}
	}
}
