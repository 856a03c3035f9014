package cluster

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/sys/vfs"
)

// TestArchiveKnowsItsTarget: another target in the same place gets nothing before Create. Then both can alternate.
func TestArchiveKnowsItsTarget(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		policy := schema.ArchiveRetention{Keep: 24 * time.Hour}
		x, spare := newArchived(t, policy, "a"), t.TempDir()
		other, _, _ := archive.Access{}.Open(spare, vfs.OS, time.Now)
		swap := func() {
			if err := errors.Join(other.Create(t.Context()), os.Rename(spare, spare+"~"), os.Rename(x.target, spare), os.Rename(spare+"~", x.target)); err != nil {
				t.Fatal(err)
			}
		}
		swap()
		x.writeBlock(4096, 1)
		x.writer.await("refuses the target", func() bool { return strings.Contains(x.state().Problem, "another target") })
		x.pass(time.Second)
		set := job.ArchiveOrder{Action: job.ArchiveSet, Target: x.target, Policy: policy, Interval: time.Second, ArchiveChoices: job.ArchiveChoices{Full: true, Shorten: true}}
		x.order(set, "failed,")
		if x.objects("*") != nil {
			t.Fatal("the other target has", x.objects("*"))
		}
		set.ArchiveChoices = job.ArchiveChoices{Create: true}
		x.order(set, "done")
		for block := byte(2); block < 5; block++ {
			if !x.has(x.store(block), block) {
				t.Fatal("the target lacks block", block)
			}
			swap()
		}
	})
}

// fullFS creates no file in a directory for as long as one file exists. It counts the listings of resources there.
type fullFS struct {
	vfs.FS
	dir, file string
	listings  atomic.Int64
}

func (f *fullFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if _, err := os.Stat(f.file); err == nil && flag&os.O_CREATE != 0 && strings.HasPrefix(name, f.dir) {
		return nil, syscall.ENOSPC
	}
	return f.FS.OpenFile(name, flag, perm)
}

func (f *fullFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if filepath.Dir(name) == f.dir {
		f.listings.Add(1)
	}
	return f.FS.ReadDir(name)
}

// TestArchiveInFullTarget: marsd does not list a full target for each attempt, and deletes what has expired without a notice.
func TestArchiveInFullTarget(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		policy := schema.ArchiveRetention{Keep: 24 * time.Hour}
		x := newArchived(t, policy, "a")
		full := &fullFS{FS: x.writer.cfg.FS, dir: x.target, file: x.objects("day")[0]}
		x.order(job.ArchiveOrder{Action: job.ArchiveSet, Target: x.target, Policy: policy, Interval: time.Second, Force: true}, "done")
		x.store(1)
		x.writer.cfg.FS = full
		x.pass(time.Second)
		x.writeBlock(2*4096, 2)
		x.writer.await("reports the full target", func() bool { return strings.Contains(x.state().Problem, "archive prune") })
		full.listings.Store(0)
		time.Sleep(20 * time.Second)
		if full.listings.Load() > 2 {
			t.Errorf("%d listings", full.listings.Load())
		}
		x.pass(25 * time.Hour)
		if !x.has(x.store(3), 3) {
			t.Error("the archive lacks the last write")
		}
	})
}

func TestArchiveOffStoresLastWrites(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		policy := schema.ArchiveRetention{Keep: 24 * time.Hour}
		x := newArchived(t, policy, "a")
		x.order(job.ArchiveOrder{Action: job.ArchiveSet, Target: x.target, Policy: policy, Interval: 10 * time.Minute}, "done")
		x.store(1)
		x.writeBlock(2*4096, 2)
		x.order(job.ArchiveOrder{Action: job.ArchiveOff}, "done")
		if !x.has(x.writer.logEnd(), 2) {
			t.Error("the archive lacks the last write")
		}
	})
}
