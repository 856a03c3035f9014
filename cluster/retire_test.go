package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// createAndDelete creates resources on a node without peers, and deletes them, as marsadm does.
func (n *testNode) createAndDelete(names ...string) {
	n.t.Helper()
	for _, r := range names {
		one := *n
		one.disk = filepath.Join(n.t.TempDir(), "disk")
		f, err := os.Create(one.disk)
		if err == nil {
			err = errors.Join(f.Truncate(size), f.Close())
		}
		if err != nil {
			n.t.Fatal(err)
		}
		one.create(r)
	}
	for _, r := range names {
		d := "resource-" + r + "/"
		n.awaitLink(d+"actual-"+n.name+"/if-on", "1")
		n.put(d+"primary", symlinktree.NoHost, d+"todo-"+n.name+"/attach", "0")
	}
	for _, r := range names {
		d := "resource-" + r + "/"
		n.awaitLink(d+"actual-"+n.name+"/is-attached", "0")
		n.edit(func(tr *symlinktree.Tree) error {
			errs := []error{tr.Delete(d + "data-" + n.name), tr.Delete(d + "device-" + n.name)}
			for _, dir := range tr.Snapshot().Dirs("resource-" + r) {
				for _, e := range tr.List("resource-" + r + "/" + filepath.Base(dir)) {
					errs = append(errs, tr.Delete(e.Path))
				}
			}
			for _, e := range tr.List("resource-" + r) {
				errs = append(errs, tr.Delete(e.Path))
			}
			for _, log := range mustGlob(n.t, n.cfg.Root+"/"+d+"log-*") {
				errs = append(errs, tr.Delete(d+filepath.Base(log)))
			}
			return errors.Join(errs...)
		})
	}
	n.await("has stopped their workers", func() bool { return len(n.node.workers.All()) == 0 })
}

// Deleted resources leave no goroutines behind, and their names can be used again.
func TestDeletedResourcesCostNothing(t *testing.T) { fakeTimeAlone(t, testDeletedResourcesCostNothing) }

func testDeletedResourcesCostNothing(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.start()
	a.createAndDelete("r")
	before := runtime.NumGoroutine()
	var names []string
	count := 50
	if testutil.Short() {
		count = 10
	}
	for i := range count {
		names = append(names, fmt.Sprintf("r%d", i))
	}
	a.createAndDelete(names...)
	a.await("has no more goroutines than before", func() bool { return runtime.NumGoroutine() <= before+2 })
	a.edit(func(tr *symlinktree.Tree) error { return tr.Unlink("resource-r/log-000000001-a") })
	a.createAndDelete("r")
}

// marsadm creates a deleted resource again, and marsd reads the new replay link before the links of the membership. marsd
// does not delete it as a leftover.
func TestCreateAgainWithLateEvents(t *testing.T) { fakeTime(t, testCreateAgainWithLateEvents) }

func testCreateAgainWithLateEvents(t *testing.T) {
	const replay, start = "resource-r/replay-a", "log-000000002-a,0,0"
	a := newTestNodes(t, "a")["a"]
	a.start()
	a.createAndDelete("r")
	withoutEvents := *a
	withoutEvents.files = vfs.OS
	withoutEvents.put("resource-r/data-a", a.disk, "resource-r/device-a", "r")
	a.put(replay, start)
	a.await("has read the replay link", func() bool { return a.node.workers.Get("r") != nil || a.get(replay) != start })
	synctest.Wait() // for the first round of the worker
	if got := a.get(replay); got != start {
		t.Errorf("%s is %q, want %q", replay, got, start)
	}
}

// A former member removes its retention link when its recovery window has expired. It keeps the link if marsadm has
// begun to join the resource again, even if marsd has not read the new disk link yet.
func TestJoinAgainKeepsRetention(t *testing.T) {
	for name, joins := range map[string]bool{"joins again": true, "stays away": false} {
		runInFakeTime(t, name, func(t *testing.T) {
			a := newVerified(t, nil, "a").nodes[0]
			a.retain()
			a.put("resource-r0/primary", symlinktree.NoHost, "resource-r0/todo-a/attach", "0")
			a.awaitLink("resource-r0/actual-a/is-attached", "0")
			a.edit(func(tr *symlinktree.Tree) error { return tr.Delete("resource-r0/data-a") })
			a.await("has left", func() bool { return !a.node.workers.Get("r0").Member() })
			synctest.Wait()
			if joins {
				withoutEvents := *a
				withoutEvents.files = vfs.OS
				withoutEvents.put("resource-r0/data-a", a.disk)
			}
			link := schema.Retention.Of("r0", "a")
			a.put(link.To(schema.RetentionPolicy{Keep: time.Second}))
			time.Sleep(3 * snapshot.Interval(timeline.Policy{Keep: time.Second})) // fake time, in which the recovery window expires
			if kept := a.get(link.Path) != ""; kept != joins {
				t.Errorf("%s exists: %v, want %v", link.Path, kept, joins)
			}
		})
	}
}
