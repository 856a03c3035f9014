package cluster

import (
	"context"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// badSectors is a file layer whose disk has sectors that cannot be read.
type badSectors struct {
	vfs.FS
	sick atomic.Bool
}

type badSectorFile struct {
	vfs.File
	fs *badSectors
}

// The first bad sector is read when a sync begins, the second lies in the middle of a chunk. Clients never write to the
// third, so that its content is in no log.
var badOffsets = []int64{0, 1<<20 + 77*512, 3<<20 + 512}

func (b *badSectors) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := b.FS.OpenFile(name, flag, perm)
	if err != nil || filepath.Base(name) != "disk" {
		return f, err
	}
	return &badSectorFile{f, b}, nil
}

func (f *badSectorFile) ReadAt(p []byte, off int64) (int, error) {
	for _, bad := range badOffsets {
		if f.fs.sick.Load() && off < bad+512 && bad < off+int64(len(p)) {
			return 0, syscall.EIO
		}
	}
	return f.File.ReadAt(p, off)
}

// A new member gets the sectors that the primary has to read from another member, while clients write. The primary
// reports the error until it is acknowledged.
func TestSyncAroundBadSectors(t *testing.T) {
	testutil.Long(t)
	nodes := newTestNodes(t, "a", "b", "c")
	a, b, c := nodes["a"], nodes["b"], nodes["c"]
	disk := &badSectors{FS: vfs.OS}
	a.cfg.FS = disk
	for i, n := range []*testNode{a, b, c} {
		n.makeDisk(byte('A' + i))
		n.start()
	}
	a.create("r0")
	cl := a.device("r0")
	defer cl.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })

	disk.sick.Store(true)
	c.join("r0", "a")
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	p := make([]byte, 4096)
	c.await("is settled", func() bool {
		for range 5 { // also to bad sectors
			off := badOffsets[r.IntN(2)]/4096*4096 + 4096*r.Int64N(3)
			p[r.IntN(len(p))]++
			write(t, cl, off, p)
		}
		return c.get("resource-r0/syncstatus-c") == b.get("resource-r0/syncstatus-b")
	})
	if !strings.Contains(a.logs.String(), "a replica has answered a read") {
		t.Error("a has asked no other member: it had no bad sector to read")
	}
	disk.sick.Store(false)
	want := contentSum(t, cl)
	c.await("has the same disk", func() bool { return settled(a, c, "r0") && c.diskSum() == want })

	message := func() string { return a.get("resource-r0/actual-a/msg-err-disk") }
	a.await("shows the error", func() bool { return strings.Contains(message(), "input/output error") })
	if err := cl.Read(context.Background(), p, 0); err != nil {
		t.Fatal(err)
	}
	cl.Close()
	a.stop()
	a.start()
	a.device("r0").Close()
	if !strings.Contains(message(), "input/output error") {
		t.Errorf("after good reads and a restart the message is %q, want the input/output error", message())
	}
	a.put("resource-r0/todo-a/disk-error-seen", "1")
	a.await("shows it no longer", func() bool { return message() == "OK" })
}
