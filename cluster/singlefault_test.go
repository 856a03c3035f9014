package cluster

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"mars/cluster/model/job"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/eventfs"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// fileSector is a sector of a file.
type fileSector struct {
	path string
	extent.Range
}

// wornFS is a file layer in which one sector of any file cannot be read until all of it is written.
type wornFS struct {
	*eventfs.FS
	bad *atomic.Pointer[fileSector]
}

// wornFile has no descriptor, so all reads pass through it.
type wornFile struct {
	vfs.File
	path string
	bad  *atomic.Pointer[fileSector]
}

func (w wornFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := w.FS.OpenFile(name, flag, perm)
	base := filepath.Base(name)
	hasData := base == "disk" || strings.HasPrefix(base, "log-") || strings.HasPrefix(base, "snapshot-")
	if err != nil || !hasData {
		return f, err
	}
	return wornFile{f, name, w.bad}, nil
}

func (f wornFile) ReadAt(p []byte, off int64) (int, error) {
	if bad := f.bad.Load(); bad != nil && bad.path == f.path && bad.Overlaps(off, int64(len(p))) {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

func (f wornFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if bad := f.bad.Load(); bad != nil && bad.path == f.path && off <= bad.Off && bad.End() <= off+int64(n) {
		f.bad.Store(nil)
	}
	return n, err
}

// singleFaults damages one place of a resource with two copies at a time.
type singleFaults struct {
	verified
	rng        *rand.Rand
	image      []byte // the right content
	bad        atomic.Pointer[fileSector]
	unreadable bool // the next fault is a bad sector, and not a flipped bit
}

func newSingleFaults(t *testing.T) *singleFaults {
	x := &singleFaults{rng: rand.New(rand.NewPCG(testutil.Seed(t), 0)), image: bytes.Repeat([]byte{'A'}, size)}
	x.verified = newVerified(t, func(n *testNode) { n.cfg.FS = wornFS{n.cfg.FS.(*eventfs.FS), &x.bad} }, "a", "b")
	return x
}

// A snapshot gets a damaged block from a snapshot of the other member, or from its recovery window.
func TestSnapshotIsRepaired(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newSingleFaults(t)
		a, b := x.nodes[0], x.nodes[1]
		x.inSnapshotOfBoth(b)
		b.retain()
		x.unreadable = true
		x.wantRepairedSnapshot(a, func() {})
	})
}

// A fetch continues a copy of a log that has a bad sector near its end.
func TestBadSectorWhereFetchContinues(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newSingleFaults(t)
		b := x.nodes[1]
		x.unreadable = true
		written := x.writeNoise(0, b)
		b.pauseFetch()
		x.damageBlock(b, "log-*", written[:2048])
		b.put(schema.Connect.Of("r0", "b").To(true))
		x.writeNoise(0, b)
	})
}

// A backup reads again what the last one lacks, although no client has written it.
func TestBackupReadsLostBlockAgain(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		faults := newSingleFaults(t)
		x := archived{verified: faults.verified, target: t.TempDir(), writer: faults.nodes[0]}
		backUp := func(block byte) (complete bool) {
			x.order(job.ArchiveOrder{Action: job.ArchiveBackUp, Target: x.target}, "done")
			return x.has(x.writer.logEnd(), block)
		}
		x.writeBlock(4096, 1)
		x.nodes[1].whileDetached(func() {
			faults.bad.Store(&fileSector{x.writer.disk, extent.Range{Off: oldData, Len: 512}})
			if backUp(1) {
				t.Error("the backup counts as complete without the sector")
			}
		})
		x.writeBlock(2*4096, 2)
		if !backUp(2) {
			t.Error("the backup lacks a sector that the other member has")
		}
	})
}

// A flipped bit or a bad sector in a disk, a log or a snapshot of either member never reaches the other copy, and a repair
// leaves both disks right.
func TestSingleFaults(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		x := newSingleFaults(t)
		x.awaitChecksums()
		places := []func(*testNode){x.inDisk, x.inDisk, x.inLog, x.inSnapshot, x.inSnapshotOfBoth}
		for i := range 200 {
			x.unreadable = x.rng.IntN(2) == 0
			places[i%len(places)](x.nodes[x.rng.IntN(2)])
			x.bad.Store(nil)
		}
	})
}

func (x *singleFaults) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

// damage flips a bit. A bad sector also has one, so that it is right only if it gets the data of another member.
func (x *singleFaults) damage(path string, off int64) {
	x.t.Logf("damage at %d of %s, unreadable: %v", off, path, x.unreadable)
	if x.unreadable {
		x.bad.Store(&fileSector{path, extent.Range{Off: off - off%512, Len: 512}})
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	x.must(err)
	b := make([]byte, 1)
	_, readErr := f.ReadAt(b, off)
	b[0] ^= 1 << x.rng.IntN(8)
	_, writeErr := f.WriteAt(b, off)
	x.must(errors.Join(readErr, writeErr, f.Close()))
}

// damageBlock waits until a file of a member has a block, and damages a sector that lies within that.
func (x *singleFaults) damageBlock(n *testNode, files string, block []byte) {
	n.await("has the block in "+files, func() bool {
		for _, path := range mustGlob(x.t, filepath.Join(n.cfg.Root, d0, files)) {
			content, _ := os.ReadFile(path) // it can be removed meanwhile
			if at := bytes.Index(content, block); at >= 0 {
				x.damage(path, int64(at+512+x.rng.IntN(len(block)-1024)))
				return true
			}
		}
		return false
	})
}

func (x *singleFaults) noise() []byte {
	block := make([]byte, 4096)
	for i := range block {
		block[i] = byte(x.rng.Uint32())
	}
	return block
}

// writeNoise writes a block to the device, and returns it when the disk of a member has it.
func (x *singleFaults) writeNoise(off int64, on *testNode) []byte {
	block := x.noise()
	copy(x.image[off:], block)
	c := x.nodes[0].device("r0")
	defer c.Close()
	write(x.t, c, off, block)
	flush(x.t, c)
	on.awaitLink(d0+"replay-"+on.name, x.nodes[0].logEnd().String()+",0")
	return block
}

func (x *singleFaults) someBlock() int64 { return 4096 * x.rng.Int64N(loadEnd/4096) }

func (x *singleFaults) inDisk(n *testNode) {
	x.damage(n.disk, x.rng.Int64N(size))
	x.repair()
	if x.bad.Load() != nil {
		x.t.Fatal("the sector is still unreadable")
	}
}

func (x *singleFaults) other(n *testNode) *testNode {
	if n == x.nodes[0] {
		return x.nodes[1]
	}
	return x.nodes[0]
}

// inLog damages a record that waits for writeback, and that the other member has.
func (x *singleFaults) inLog(n *testNode) {
	request := schema.LocalDir.Of(n.name).Path + "/hold-" + "r0"
	answer := schema.LocalDir.Of(n.name).Path + "/held-" + "r0"
	holds := func() bool { return strings.HasPrefix(n.get(answer), "held"+",") }
	n.put(request, x.nodes[0].node.tree.Clock().Now().String())
	n.await("holds its disk", holds)
	x.damageBlock(n, "log-*", x.writeNoise(x.someBlock(), x.other(n)))
	n.edit(func(tr *symlinktree.Tree) error { return tr.Unlink(request) })
	n.await("releases its disk", func() bool { return !holds() })
	x.repair()
}

// inSnapshot damages a saved block or an own write of a snapshot. No other copy of these exists, so an error is right.
func (x *singleFaults) inSnapshot(n *testNode) {
	off := x.someBlock()
	want := x.writeNoise(off, n)
	snap, err := n.node.workers.Get("r0").Engine().TakeSnapshot(x.t.Context(), snapshot.Spec{Name: "s", Writable: true})
	x.must(err)
	x.writeNoise(off, n)
	if x.rng.IntN(2) == 0 {
		want = x.noise()
		x.must(errors.Join(snap.WriteAt(want, off), snap.Flush()))
	}
	x.damageBlock(n, "local-*/snapshot-*", want)
	got := make([]byte, len(want))
	if snap.ReadAt(got, off) == nil && !bytes.Equal(got, want) {
		x.t.Fatal("the snapshot gives wrong data")
	}
	x.repair()
	n.order("force-delete,s,ro", "deleted,")
}

// inSnapshotOfBoth damages a saved block that a snapshot of the other member has, too.
func (x *singleFaults) inSnapshotOfBoth(n *testNode) {
	other := x.other(n)
	x.wantRepairedSnapshot(n, func() {
		_, err := other.node.workers.Get("r0").Engine().TakeSnapshot(x.t.Context(), snapshot.Spec{Name: "s"})
		x.must(err)
	})
	other.order("force-delete,s,ro", "deleted,")
	x.repair()
}

// wantRepairedSnapshot damages a saved block, and demands its content. It calls keep when the other member has that.
func (x *singleFaults) wantRepairedSnapshot(n *testNode, keep func()) {
	off := x.someBlock()
	want := x.writeNoise(off, x.other(n))
	n.awaitLink(d0+"replay-"+n.name, x.nodes[0].logEnd().String()+",0")
	keep()
	snap, err := n.node.workers.Get("r0").Engine().TakeSnapshot(x.t.Context(), snapshot.Spec{Name: "s"})
	x.must(err)
	x.writeNoise(off, n)
	x.damageBlock(n, "local-*/snapshot-*", want)
	got := make([]byte, len(want))
	x.must(snap.ReadAt(got, off))
	if !bytes.Equal(got, want) || x.bad.Load() != nil {
		x.t.Fatal("the snapshot is not healed")
	}
	n.order("force-delete,s,ro", "deleted,")
}

// repair verifies and repairs, and demands that both disks are right and proven equal.
func (x *singleFaults) repair() {
	x.t.Helper()
	a := x.nodes[0]
	for _, mode := range []schema.VerifyMode{schema.VerifyCompare, schema.VerifyRepair} {
		token := a.orderVerify(mode)
		a.await("the verify has ended", func() bool {
			run := verifystate.Read(a.node.tree, "r0").Run
			return run.Order.Token == token && run.Phase == schema.PhaseDone
		})
	}
	for _, n := range x.nodes {
		disk, err := os.ReadFile(n.disk)
		x.must(err)
		verdict := a.verdicts()[n.name]
		isProven := verdict.Outcome == schema.CopyEqual || verdict.Outcome == schema.CopyRepaired
		if isRight := bytes.Equal(disk, x.image); !isRight || !isProven {
			x.t.Fatalf("the disk of %s is right: %v; its verdict is %v", n.name, isRight, verdict)
		}
	}
}
