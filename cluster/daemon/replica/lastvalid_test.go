package replica

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// The last valid value outlasts restarts with its stamp, and is forgotten when the link is repaired.
func TestLastValidAfterRestart(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	start := func() *Replica {
		return (&Replica{Node: "a", Res: "r0", Root: tree.Root(), Tree: tree, FS: vfs.OS, Log: slog.New(slog.DiscardHandler)}).Init()
	}
	const path = "resource-r0/todo-a/allow-replay"
	r := start()
	r.Put(path, "1")
	want, _ := r.Links().Entry(path)
	r.Put(path, "yes")
	for restarts := range 3 {
		if got, _ := r.Links().Entry(path); got != want || r.BrokenLinks().Reason.Arg(path) != "1" {
			t.Errorf("after %d restarts the link is %v, want %v: %v", restarts, got, want, r.BrokenLinks())
		}
		r = start()
	}
	r.Put(path, "0")
	if got, _ := r.Links().Get(path); got != "0" {
		t.Errorf("the repaired link is %q", got)
	}
	r.Put(path, "no")
	if got, ok := start().Links().Get(path); ok {
		t.Errorf("the outdated value %q is in force", got)
	}

	r.Links() // stores "0"
	r.Put(path, "1")
	r.Put(path, "no")
	if got, ok := start().Links().Get(path); ok {
		t.Errorf("%q is in force, although the link has had another value since", got)
	}

	r.Put(path, "1")
	r.Links()
	file := filepath.Join(tree.Root(), path)
	if err := errors.Join(os.Remove(file), os.Mkdir(file, 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := tree.Rescan(); err != nil {
		t.Fatal(err)
	}
	r.Links()
	if got, _ := start().Links().Get(path); got != "1" {
		t.Errorf("the link that has become a directory is %q", got)
	}
}
