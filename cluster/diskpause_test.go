package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/cluster/model/job"
	"mars/device/nbd"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

const (
	shortDiskDeadline = time.Second
	diskPause         = 4 * shortDiskDeadline
)

// uncachedFS hides the descriptor of the disk, so that the page cache answers no read. The files in the tree stay
// intact, also that of the samples, which has the same name as the disk.
type uncachedFS struct{ *brokenFS }

func (u uncachedFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if strings.Contains(name, "/resource-r0/") {
		return u.FS.OpenFile(name, flag, perm)
	}
	f, err := u.brokenFS.OpenFile(name, flag, perm)
	if err != nil || filepath.Base(name) != "disk" {
		return f, err
	}
	return struct{ vfs.File }{f}, nil
}

// useStorage makes the hold of storage pause the disk of r0.
func (n *testNode) useStorage(storage *brokenFS) {
	storage.logsGoOn.Store(true)
	n.cfg.FS = uncachedFS{storage}
	n.cfg.DiskDeadline = shortDiskDeadline
}

// onlyCopy returns a primary without replicas, and the file layer whose hold pauses its disk.
func onlyCopy(t *testing.T) (*testNode, *brokenFS) {
	storage := &brokenFS{FS: vfs.OS}
	prepare := func(n *testNode) { n.useStorage(storage) }
	return newVerified(t, prepare, "a").nodes[0], storage
}

// A read of the only copy waits for its disk, but holds back neither a change of the role nor the end of marsd.
func TestReadWaitsForPausingDisk(t *testing.T) {
	for what, c := range map[string]struct {
		end  func(a *testNode, resume func())
		want error
	}{
		"the disk returns": {func(_ *testNode, resume func()) { resume() }, nil},
		"the role ends":    {func(a *testNode, _ func()) { a.put("resource-r0/primary", symlinktree.NoHost) }, syscall.EIO},
		"marsd stops":      {func(a *testNode, _ func()) { a.stop() }, syscall.EIO},
	} {
		t.Run(what, func(t *testing.T) {
			fakeTime(t, func(t *testing.T) {
				a, storage := onlyCopy(t)
				client := a.device("r0")
				defer client.Close()
				resume := storage.hold(t)
				answer := make(chan error, 1)
				go func() { answer <- client.Read(t.Context(), make([]byte, 4096), 0) }()
				select {
				case err := <-answer:
					t.Fatalf("the read returns %v while the disk pauses", err)
				case <-time.After(diskPause):
				}
				c.end(a, resume)
				a.await("answers the read", func() bool { return len(answer) > 0 })
				if err := <-answer; !errors.Is(err, c.want) {
					t.Errorf("the read returns %v, want %v", err, c.want)
				}
			})
		})
	}
}

// longDiskPause outlasts all attempts of a scrub to read a disk that fails.
const longDiskPause = 2 * diskPause

func TestVerifyWaitsForPausingDisk(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		storage := &brokenFS{FS: vfs.OS}
		prepare := func(n *testNode) {
			slowly(n)
			if n.name == "b" {
				n.useStorage(storage)
			}
		}
		nodes := newVerified(t, prepare, "a", "b").nodes
		a, b := nodes[0], nodes[1]
		order := a.orderVerify(schema.VerifyCompare)
		b.awaitReading(1)
		resume := storage.hold(t)
		time.Sleep(longDiskPause)
		resume()
		a.awaitOutcomes(order, "a equal, b equal")
	})
}

func TestRewindWaitsForPausingDisk(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, storage := onlyCopy(t)
		at, want := a.fillWithNoise(1)
		a.order("take,s,ro", "taken,")
		a.fillWithNoise(2)
		a.awaitLink(d0+"actual-a/open-count", "0")
		a.runJob("T", job.WriteBack.Request(job.None{}))
		time.AfterFunc(diskPause, storage.hold(t))
		pointInTime := schema.SnapshotPointInTime{Name: "s", Host: "a", At: at.String()}
		result, err := job.Rewind.Result(a.runJob("T", job.Rewind.Request(job.RewindArgs{Moment: pointInTime.String()})))
		if err != nil || result.Undo == "" {
			t.Fatalf("the rewind returns %v, %v; want a snapshot for its undo", result, err)
		}
		if a.firstContent() != want {
			t.Error("the device lacks the content of the snapshot")
		}
	})
}

func TestCloneWaitsForPausingDisk(t *testing.T) {
	for name, c := range map[string]struct{ source, clone symlinktree.Resource }{
		"of the source": {"r0", "other"},
		"of the clone":  {"other", "r0"},
	} {
		t.Run(name, func(t *testing.T) {
			fakeTime(t, func(t *testing.T) {
				a, storage := onlyCopy(t)
				a.disk += "-other"
				a.makeDisk('O')
				a.create("other")
				a.device("other").Close()
				source := a.device(string(c.source))
				defer source.Close()
				if _, err := a.node.workers.Get(c.source).Engine().TakeSnapshot(t.Context(), snapshot.Spec{Name: "s"}); err != nil {
					t.Fatal(err)
				}
				incomplete := schema.Incomplete.Of(c.clone)
				a.put(incomplete.To(schema.CloneOrder{Source: string(c.source), Snapshot: "s", Token: "T"}))
				time.AfterFunc(diskPause, storage.hold(t))
				if _, err := job.Fill.Result(a.runJobOf(c.clone, "T", job.Fill.Request(job.FillArgs{Order: "T"}))); err != nil {
					t.Fatal(err)
				}
				a.edit(func(tr *symlinktree.Tree) error { return tr.Delete(incomplete.Path) })
				clone := a.device(string(c.clone))
				defer clone.Close()
				if contentSum(t, clone) != contentSum(t, source) {
					t.Error("the clone differs from its source")
				}
			})
		})
	}
}

func TestOrdersWaitForPausingDisk(t *testing.T) {
	backup, _ := json.Marshal(job.ArchiveOrder{Action: job.ArchiveBackUp, Target: t.TempDir()})
	fakeTime(t, func(t *testing.T) {
		a, storage := onlyCopy(t)
		time.AfterFunc(diskPause, storage.hold(t))
		a.order("take,s,ro", "taken,")
		time.AfterFunc(diskPause, storage.hold(t))
		a.job("archive,"+string(backup), "done")
	})
}

// A write that waits for room in the index does not hold back the live handover away from the failed disk.
func TestLiveHandoverWithFullIndex(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		storage := &brokenFS{FS: vfs.OS}
		prepare := func(n *testNode) {
			if n.name == "a" {
				n.cfg.FS = uncachedFS{storage}
				n.cfg.DiskDeadline = shortDiskDeadline
				n.cfg.IndexMemory = 1 // the smallest index
			}
		}
		a := newVerified(t, prepare, "a", "b").nodes[0]
		route := a.node.workers.Get("r0").Remote.Route // the exports in fake time do not pass the writer lock, which a handover pauses
		resume := storage.hold(t)
		defer resume()
		ended := make(chan error, 1)
		go func() {
			var err error
			for off := int64(0); err == nil; off += 4096 {
				err = route.Submit([]nbd.Op{{Off: off, Len: 4096, Data: bytes.Repeat([]byte{1}, 4096)}})
			}
			ended <- err
		}()
		engine := a.node.workers.Get("r0").Engine()
		a.await("has a full index", func() bool {
			st := engine.Status()
			full := st.DiskFailure != nil && st.IndexLimit-st.Extents < 8
			return full || len(ended) > 0
		})
		time.Sleep(diskPause)
		if len(ended) > 0 {
			t.Fatalf("a write returns %v while the disk pauses", <-ended)
		}
		a.put(schema.LiveOrder.Of("r0").To(schema.LiveHandover{To: "b", MaxPause: 2 * time.Second, Patience: time.Minute}))
		a.awaitLink("resource-r0/primary", "b")
	})
}
