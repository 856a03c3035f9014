package symlinktree

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// A command that has read one link of each resource does not read their directories when it rescans.
func TestRescanLeavesDirectoriesUnread(t *testing.T) {
	daemon, lazy, reads := lazyPair(t)
	lazy.Get("resource-r/primary")
	must(t, daemon.Set("resource-r/primary", "2"))
	_, err := lazy.Rescan()
	must(t, err)
	if !is(lazy, "resource-r/primary", "2")() || len(reads.whole) != 1 {
		t.Errorf("the link is old, or more than the root was read: %v", reads.whole)
	}
}

// kernelReadFS is a readFS whose directories have the times of the kernel.
type kernelReadFS struct{ *readFS }

func (kernelReadFS) ReadLinks(string) ([]vfs.Link, bool, error) { return nil, false, nil }

// A command that polls skips unchanged directories, and misses no change, however soon that follows a rescan.
func TestRescanSkipsUnchanged(t *testing.T) {
	daemon, _, reads := lazyPair(t)
	lazy := open(t, daemon.Root(), Options{FS: kernelReadFS{reads}, Lazy: true})
	lazy.RootDigest()
	for i := range 300 {
		if i%100 == 0 {
			testutil.WaitFor(t, testutil.Timeout, "a rescan reads nothing", func() bool {
				clear(reads.whole)
				_, err := lazy.Rescan()
				return err == nil && len(reads.whole) == 0
			})
		}
		must(t, daemon.Set("resource-r/todo-a/attach", fmt.Sprint(i)))
		if _, err := lazy.Rescan(); err != nil || !is(lazy, "resource-r/todo-a/attach", fmt.Sprint(i))() {
			t.Fatalf("change %d is missing after a rescan: %v", i, err)
		}
	}
}

// With events, CatchUp does not search for recent directories: it finds changes in those that look old. It also knows
// a directory that this process has made among many links.
func TestCatchUpFollowsEvents(t *testing.T) {
	root := t.TempDir()
	daemon := open(t, root, Options{RescanInterval: time.Hour})
	must(t, daemon.Set("resource-r/size", "1"))
	watching(t, daemon)
	testutil.WaitFor(t, testutil.Timeout, "Watch gets events", func() bool { return daemon.watcher.Load() != nil })
	command := open(t, root, Options{Lazy: true})
	for i := range 20 {
		w, dir := daemon.watcher.Load(), fmt.Sprint("resource-r/todo-h", i)
		w.mu.Lock() // all events arrive at once
		for k := range 2 * maxNames {
			must(t, os.Symlink("1", fmt.Sprint(root, "/resource-r/link", i, "-", k)))
		}
		must(t, daemon.Set(dir+"/attach", "0"))
		w.mu.Unlock()
		must(t, daemon.CatchUp(0))
		must(t, command.Set(dir+"/attach", "1"))
		began := time.Now()
		must(t, daemon.CatchUp(0))
		if !is(daemon, dir+"/attach", "1")() && time.Since(began) < barrierTimeout {
			t.Fatalf("the change in %s is missing after CatchUp", dir)
		}
	}
}

// With a turn in the queue of the writers for each directory, the watcher of a busy marsd misses commands for a minute.
func TestWatcherQueuesOnlyForForeignChanges(t *testing.T) {
	daemon := open(t, t.TempDir(), Options{})
	must(t, daemon.Set("resource-r/size", "1"))
	w := &watcher{t: daemon, dirty: map[string]map[string]bool{"resource-r": {"size": true}}}
	daemon.mu.Lock()
	defer daemon.mu.Unlock()
	var done atomic.Bool
	go func() {
		w.processDirty()
		w.rescanAll()
		done.Store(true)
	}()
	testutil.WaitFor(t, testutil.Timeout, "the watcher has compared the tree", done.Load)
}
