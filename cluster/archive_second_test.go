package cluster

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/sys/vfs"
)

// crampedFS is the view of one node on a backup target with little room.
type crampedFS struct {
	vfs.FS
	dir string

	free        atomic.Int64 // negative: the file system does not tell
	imageErrno  atomic.Int64 // with which the upload of an image fails; 0: it succeeds
	images      atomic.Int64 // the number of such uploads
	cannotErase atomic.Bool
}

func (f *crampedFS) FreeSpace(name string) (free, total int64, err error) {
	switch {
	case name != f.dir:
		return f.FS.FreeSpace(name)
	case f.free.Load() < 0:
		return 0, 0, nil
	}
	return f.free.Load(), 1 << 40, nil
}

func (f *crampedFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if flag&os.O_CREATE != 0 && strings.HasPrefix(name, f.dir) && strings.Contains(name, ".day.") {
		f.images.Add(1)
		if errno := f.imageErrno.Load(); errno != 0 {
			return nil, syscall.Errno(errno)
		}
	}
	return f.FS.OpenFile(name, flag, perm)
}

func (f *crampedFS) Remove(name string) error {
	if f.cannotErase.Load() && strings.HasPrefix(name, f.dir) {
		return syscall.ESTALE
	}
	return f.FS.Remove(name)
}

// drainedWriter is a pair whose secondary b writes the archive. The primary a is the only possible second writer.
type drainedWriter struct {
	archived
	a      *testNode
	target *crampedFS
}

func newDrainedWriter(t *testing.T, free int64, imageErrno syscall.Errno) drainedWriter {
	target := new(crampedFS)
	target.free.Store(free)
	target.imageErrno.Store(int64(imageErrno))
	x := newDesired(t, func(n *testNode) {
		if n.name == "a" {
			named, _ := archive.Targets{FS: vfs.OS, Dir: filepath.Dir(n.cfg.SecretFile), Node: n.name}.Read("t")
			target.FS, target.dir = n.cfg.FS, named.Address
			n.cfg.FS = target
		}
	})
	x.nodes[0].put(schema.Drained.Of("b").To(true))
	return drainedWriter{x, x.nodes[0], target}
}

func (x drainedWriter) failBack() { x.a.remove(schema.Drained.Of("b").Path) }

func (x drainedWriter) policyState() schema.WishState {
	return schema.Wishes.Of("r0", "a").Get(x.a.node.tree)
}

func (x drainedWriter) secondArchive() schema.ArchiveState {
	return schema.Archived.Of("r0", "a").Get(x.a.node.tree)
}

// addPart waits until a fails to complete its first image, and returns a new file that stands for a part of that.
// The disk of these tests fits into one object.
func (x drainedWriter) addPart() string {
	x.a.await("fails to store its image", func() bool { return x.target.images.Load() > 0 })
	chains, _ := filepath.Glob(x.target.dir + "/*/a.*")
	part := chains[0] + "/0000000001-osbnva7a.part.0-8192.20000101T000000.000000Z.log-000000001-a.0.9d9fc73c62f9c9c087b52761b91d8b40"
	if err := os.WriteFile(part, []byte("data"), 0o600); err != nil {
		x.t.Fatal(err)
	}
	return part
}

// awaitEnd waits until a has no archive, and checks that a part is gone and that the first archive is intact.
func (x drainedWriter) awaitEnd(part string) {
	x.t.Helper()
	x.a.await("ends its archive", func() bool { return x.secondArchive().Keep == 0 })
	if _, err := os.Stat(part); err == nil {
		x.t.Error("the incomplete image stays")
	}
	if !x.has(x.store(1), 1) {
		x.t.Error("the first archive lacks a write")
	}
}

func TestSecondArchiveBeginsOnlyWithRoom(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newDrainedWriter(t, 0, 0)
		x.a.await("reports the lack of room", func() bool { return x.policyState().NoRoom != "" })
		time.Sleep(30 * x.a.cfg.Scan)
		objects, _ := filepath.Glob(x.target.dir + "/*/a.*")
		if objects != nil || schema.Retention.Of("r0", "a").Exists(x.a.node.tree) {
			t.Fatalf("a has begun an archive or a retention; its objects: %q", objects)
		}

		x.target.free.Store(1 << 30)
		x.a.await("has a recovery point", func() bool { return x.secondArchive().From != 0 })
		x.target.free.Store(0)
		x.failBack()
		time.Sleep(30 * x.a.cfg.Scan)
		if x.secondArchive().From == 0 || x.policyState().NoRoom != "" {
			t.Errorf("the complete second archive does not continue: %+v", x.policyState())
		}
	})
}

// A quota or a bucket shows its limit only by an upload. One attempt for each drain is enough.
func TestSecondArchiveEndsInFullTarget(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newDrainedWriter(t, -1, syscall.EIO)
		part := x.addPart()
		x.target.imageErrno.Store(int64(syscall.EDQUOT))
		x.awaitEnd(part)
		x.a.await("reports the lack of room", func() bool { return x.policyState().NoRoom != "" })
		attempts := x.target.images.Load()
		x.a.stop()
		x.a.start()
		time.Sleep(30 * x.a.cfg.Scan)
		if x.target.images.Load() != attempts {
			t.Error("a fills the target again")
		}

		x.failBack()
		x.a.await("forgets the drain", func() bool { return !x.policyState().Relieves && x.policyState().NoRoom == "" })
		x.target.imageErrno.Store(0)
		x.a.put(schema.Drained.Of("b").To(true))
		x.a.await("has a recovery point", func() bool { return x.secondArchive().From != 0 })
	})
}

func TestSecondArchiveEndsWhenTargetRunsShort(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newDrainedWriter(t, 1<<30, syscall.EIO)
		part := x.addPart()
		x.target.free.Store(0)
		x.awaitEnd(part)
		x.a.await("reports the lack of room", func() bool { return x.policyState().NoRoom != "" })
	})
}

// The deletion is interrupted. After a restart marsd completes it, although its cause has ended.
func TestSecondArchiveEndsWithFailback(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newDrainedWriter(t, 1<<30, syscall.EIO)
		part := x.addPart()
		x.target.cannotErase.Store(true)
		x.failBack()
		x.a.await("reports the failed deletion", func() bool { return strings.Contains(x.secondArchive().Problem, "cannot delete") })
		x.a.put(schema.Drained.Of("b").To(true))
		x.a.stop()
		x.target.imageErrno.Store(0)
		x.target.cannotErase.Store(false)
		x.a.start()
		x.a.await("has a recovery point", func() bool { return x.secondArchive().From != 0 })
		if _, err := os.Stat(part); err == nil {
			t.Error("the incomplete image stays")
		}
		if !x.has(x.store(1), 1) {
			t.Error("the archive lacks a write")
		}
	})
}
