package symlinktree

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"mars/internal/sys/vfs"
)

// readFS records which directories are read, completely or link by link, and can fail to read one.
type readFS struct {
	vfs.FS
	root string

	mu    sync.Mutex
	whole map[string]int
	links map[string]int
	fail  string
}

func newReadFS(root string) *readFS {
	return &readFS{FS: vfs.OS, root: root, whole: map[string]int{}, links: map[string]int{}}
}

func (r *readFS) rel(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(name, r.root), "/")
}

func (r *readFS) ReadDir(name string) ([]fs.DirEntry, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.whole[r.rel(name)]++
	if r.rel(name) == r.fail && r.fail != "" {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EIO}
	}
	return r.FS.ReadDir(name)
}

func (r *readFS) Readlink(name string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links[r.rel(filepath.Dir(name))]++
	return r.FS.Readlink(name)
}

// lazyPair creates a tree with some resources, and opens it a second time with the option Lazy.
func lazyPair(t *testing.T) (daemon, lazy *Tree, reads *readFS) {
	root := t.TempDir()
	daemon = open(t, root, Options{})
	for _, p := range []string{"uuid", "ips/ip-a", "actual-a/time", "actual-a/tree", "resource-r/size", "resource-r/primary", "resource-r/todo-a/attach", "resource-r/actual-a/is-primary", "resource-s/size"} {
		must(t, daemon.Set(p, "1"))
	}
	must(t, daemon.Delete("resource-r/data-b"))
	reads = newReadFS(root)
	return daemon, open(t, root, Options{FS: reads, Lazy: true}), reads
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// To read a link or to list a directory, a lazy tree does not read other directories.
func TestLazyReadsOnlyNeededDirectories(t *testing.T) {
	_, lazy, reads := lazyPair(t)
	if v, ok := lazy.Get("resource-r/primary"); !ok || v != "1" {
		t.Errorf("the link has %q, %v; want 1", v, ok)
	}
	if _, ok := lazy.Get("resource-r/data-b"); ok {
		t.Error("Get returns a tombstone")
	}
	if got := slices.Sorted(maps.Keys(reads.whole)); !slices.Equal(got, []string{""}) {
		t.Errorf("to read a single link, these directories were read: %q, want only the root", got)
	}
	if n := len(lazy.List("resource-r")); n != 2 {
		t.Errorf("%d live links in the directory, want 2", n)
	}
	if got := slices.Sorted(maps.Keys(reads.whole)); !slices.Equal(got, []string{"", "resource-r"}) {
		t.Errorf("to list a directory, these were read: %q, want the root and resource-r", got)
	}
	if reads.links["resource-s"] > 0 {
		t.Error("links of another resource were read")
	}
}

// After a lazy tree was read completely, it is equal to a normal one.
func TestLazyIsEqual(t *testing.T) {
	daemon, lazy, _ := lazyPair(t)
	if daemon.RootDigest() != lazy.RootDigest() || !slices.Equal(daemon.Snapshot().AllDirs(), lazy.Snapshot().AllDirs()) {
		t.Errorf("the trees differ: %q, %q", daemon.Snapshot().AllDirs(), lazy.Snapshot().AllDirs())
	}
	if a, b := daemon.Clock().last, lazy.Clock().last; b < a {
		t.Errorf("the clock is at %v, the newest timestamp is %v", b, a)
	}
}

// A snapshot of a lazy tree does not change after its first read. A snapshot after Rescan has the new values.
func TestLazySnapshot(t *testing.T) {
	daemon, lazy, _ := lazyPair(t)
	old := lazy.Snapshot()
	for _, p := range []string{"resource-r/primary", "resource-r/new", "resource-q/size", "resource-s/size"} {
		old.Get(p)
		must(t, daemon.Set(p, "2"))
	}
	must(t, daemon.Set("resource-s/size", "2"))
	check := func(what string, s *Snapshot, primary, added, other string) {
		t.Helper()
		for range 2 {
			a, _ := s.Get("resource-r/primary")
			b, _ := s.Get("resource-r/new")
			c, _ := s.Get("resource-q/size")
			if a != primary || b != added || c != other {
				t.Errorf("%s: %q, %q, %q, want %q, %q, %q", what, a, b, c, primary, added, other)
			}
			s.List("resource-r") // reads the whole directory
		}
	}
	check("the old snapshot", old, "1", "", "")
	check("before Rescan", lazy.Snapshot(), "1", "", "")
	_, err := lazy.Rescan()
	must(t, err)
	check("after Rescan", lazy.Snapshot(), "2", "2", "2")
	must(t, daemon.Set("resource-r/primary", "3"))
	_, err = lazy.Rescan("resource-r")
	must(t, err)
	check("after Rescan of a directory", lazy.Snapshot(), "3", "2", "2")
}

// A lazy tree writes with a timestamp newer than all that its node has seen, also in directories that it has not read.
func TestLazyWrite(t *testing.T) {
	daemon, lazy, _ := lazyPair(t)
	must(t, daemon.Clock().Observe(daemon.Clock().Now()+Stamp(MaxFuture/2)))
	must(t, daemon.Set("resource-s/size", "2"))
	must(t, daemon.Set("actual-a/time", "2"))
	lazy = open(t, lazy.Root(), Options{Lazy: true})
	must(t, lazy.Set("resource-r/primary", "2"))
	must(t, lazy.Set("resource-new/todo-a/attach", "1"))
	newest, _ := daemon.Entry("actual-a/time")
	for _, p := range []string{"resource-r/primary", "resource-new/todo-a/attach"} {
		if e, _ := lazy.Entry(p); e.Stamp <= newest.Stamp {
			t.Errorf("%s was written with timestamp %v, want one after the last heartbeat, %v", p, e.Stamp, newest.Stamp)
		}
	}
	_, err := daemon.Rescan()
	must(t, err)
	if daemon.RootDigest() != lazy.RootDigest() {
		t.Error("the trees differ")
	}
}

// If a directory cannot be read, the error is reported, and later writes are refused.
func TestLazyError(t *testing.T) {
	_, lazy, reads := lazyPair(t)
	reads.fail = "resource-r"
	if lazy.Err() != nil {
		t.Error(lazy.Err())
	}
	lazy.List("resource-r")
	if err := lazy.Err(); !errors.Is(err, syscall.EIO) {
		t.Errorf("Err returns %v, want EIO", err)
	}
	for what, err := range map[string]error{"Set": lazy.Set("resource-s/size", "2"), "Unlink": lazy.Unlink("resource-s/size")} {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("%s after a read error: %v, want EIO", what, err)
		}
	}
}
