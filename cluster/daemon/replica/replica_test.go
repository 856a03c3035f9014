package replica

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// Mend restores the links of the replica that marsd of this node writes, and no others.
func TestRepair(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	r := (&Replica{Node: "a", Res: "r0", Tree: tree, Log: slog.New(slog.DiscardHandler)}).Init()
	links := []struct {
		name, value string
		repaired    bool
	}{
		{"replay-a", "log-000000001-a,0,0", true},
		{"syncpos-a", "log-000000001-a,0,0", true},
		{"version-000000001-a", symlinktree.NewVersion(1, "a", 0, "").String(), true},
		{"syncstatus-a", "4096", true},
		{"actsize-a", "4096", true},
		{"verifystatus-a", "1,2", true},
		{"syncstatus-b", "4096", false},
		{"size", "4096", false},
		{"skip-check-a", "1", false},
		{"todo-a/attach", "1", false},
	}
	r.Put("resource-r0/data-a", "/dev/null")
	for _, l := range links {
		r.Put("resource-r0/"+l.name, l.value)
	}
	r.Links()
	for _, l := range links {
		r.Put("resource-r0/"+l.name, "junk")
	}
	r.Mend(r.Links())
	reason := r.BrokenLinks().Reason
	for _, l := range links {
		path := "resource-r0/" + l.name
		if got, _ := tree.Get(path); (got == l.value) != l.repaired {
			t.Errorf("%s is %q after Mend", l.name, got)
		}
		if got := reason.Arg(path); got != l.value {
			t.Errorf("the reason of the message gives %q as the value of %s, want %q", got, l.name, l.value)
		}
	}
}

// A link that has been replaced by a file, and then removed, is restored, too.
func TestRepairVanished(t *testing.T) {
	root := t.TempDir()
	tree, err := symlinktree.Open(root, symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	r := (&Replica{Node: "a", Res: "r0", Tree: tree, Log: slog.New(slog.DiscardHandler)}).Init()
	const path, position = "resource-r0/replay-a", "log-000000001-a,0,0"
	r.Put("resource-r0/data-a", "/dev/null")
	r.Put(path, position)
	r.Links()
	file := filepath.Join(root, path)
	for _, change := range []func() error{
		func() error { return errors.Join(os.Remove(file), os.WriteFile(file, []byte("x"), 0o600)) },
		func() error { return os.Remove(file) },
	} {
		if err := change(); err != nil {
			t.Fatal(err)
		}
		if _, err := tree.Rescan("resource-r0"); err != nil {
			t.Fatal(err)
		}
		r.Links()
	}
	r.Mend(r.Links())
	if got, _ := os.Readlink(file); got != position {
		t.Errorf("%s is %q after Mend, want %q", path, got, position)
	}
}

// Goroutines that read the links while new ones appear find none of them broken.
func TestLinksWhileTheyAppear(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	var log testutil.Log
	r := (&Replica{Node: "a", Res: "r0", Tree: tree, Log: slog.New(slog.NewTextHandler(&log, nil))}).Init()
	var readers sync.WaitGroup
	var done atomic.Bool
	for range 8 {
		readers.Go(func() {
			for !done.Load() {
				r.Links()
			}
		})
	}
	for i := range 50 {
		r.Put(fmt.Sprint("resource-r0/userspace/x", i), "1")
		r.Links()
	}
	done.Store(true)
	readers.Wait()
	if text := log.String(); text != "" {
		t.Errorf("the filter has complained:\n%.500s", text)
	}
}
