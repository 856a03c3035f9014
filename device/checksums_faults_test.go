package device

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"mars/internal/storage/extent"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// silentFault is a way in which storage fails without an error.
type silentFault int

const (
	flipsBit silentFault = iota
	dropsWrite
	misplacesWrite
	silentFaults // their number
)

// liar is a file layer that acknowledges writes to one file of a member although they have a fault.
type liar struct {
	vfs.FS
	member *world

	mu    sync.Mutex
	r     *rand.Rand
	path  string // "": all writes work
	fault silentFault
}

func (l *liar) set(path string, fault silentFault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.path, l.fault = path, fault
}

func (l *liar) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := l.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return lyingFile{f, l, name}, nil
}

type lyingFile struct {
	vfs.File
	*liar
	name string
}

func (f lyingFile) WriteAt(p []byte, off int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	intended := extent.Range{Off: off, Len: int64(len(p))}
	if f.name != f.path || f.r.IntN(2) == 0 || !f.member.canNotice(f.name, intended) {
		return f.File.WriteAt(p, off)
	}
	switch size, _ := f.Size(); {
	case f.fault == flipsBit:
		p = bytes.Clone(p)
		p[f.r.IntN(len(p))] ^= 1 << f.r.IntN(8)
		return f.File.WriteAt(p, off)
	case f.fault == misplacesWrite && size > intended.Len:
		other := extent.Range{Off: f.r.Int64N(size-intended.Len) &^ 511, Len: intended.Len}
		if f.member.canNotice(f.name, other) {
			return f.File.WriteAt(p, other.Off)
		}
	}
	return len(p), nil
}

// canNotice reports whether a fault in a range of a file is covered by the promise. A block that has lost sectors has
// no checksum until it is repaired.
func (w *world) canNotice(path string, r extent.Range) bool {
	return path != diskPath || w.disk.IsChecked(r)
}

// flipAtRest flips a bit of a file of a member.
func (w *world) flipAtRest(r *rand.Rand, path string) {
	defer w.pauseWriteback()() // no write comes between the read of the byte and its change
	content, err := w.fs.ReadFile(path)
	must(w.t, err)
	if len(content) == 0 {
		return
	}
	off := r.IntN(len(content))
	if !w.canNotice(path, extent.Range{Off: int64(off), Len: 1}) {
		return
	}
	f, err := w.fs.OpenFile(path, os.O_RDWR, 0)
	must(w.t, err)
	_, err = f.WriteAt([]byte{content[off] ^ 1<<r.IntN(8)}, int64(off))
	must(w.t, errors.Join(err, f.Close()))
}

// In each round, one file of one member flips bits, and drops or misplaces writes. Each read gives the right bytes,
// because the other member has them.
func TestSilentFaults(t *testing.T) {
	first := testutil.Seed(t)
	var healed, corrected int64
	for seed := first; seed < first+testutil.ByTier[uint64](3, 30, 1000) && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			p, want := newCheckedPair(t)
			members := []*world{p.a, p.b}
			for _, w := range members {
				w.medium.FS = &liar{FS: w.fs, member: w, r: rand.New(rand.NewPCG(seed, 1))}
				p.restart(w)
			}
			for round := range 25 {
				victim := members[r.IntN(len(members))]
				path := []string{diskPath, diskPath, checksumsPath, checksumsPath + "-index"}[r.IntN(4)]
				fault := silentFault(r.IntN(int(silentFaults)))
				what := fmt.Sprintf("seed %d, round %d, fault %d in %s of %s", seed, round, fault, filepath.Base(path), victim.e.cfg.Host)
				p.writeWithFault(r, want, victim, path, fault, what)
				for _, w := range members {
					got := make([]byte, pairSize)
					if err := errors.Join(w.e.ReadAt(got, 0), diff(got, want), diff(w.diskContent(), want)); err != nil {
						t.Fatalf("%s: %s afterwards: %v", what, w.e.cfg.Host, err)
					}
					healed += w.e.Counters().HealedBlocks
					corrected += w.e.Counters().CorrectedChecksums
					w.fillChecksums()
					p.restart(w)
				}
			}
		})
	}
	if !t.Failed() && (healed == 0 || corrected == 0) {
		t.Errorf("the faults have caused %d healings and %d corrections", healed, corrected)
	}
}

// writeWithFault writes and reads at random while a file of a member has a fault.
func (p *pair) writeWithFault(r *rand.Rand, want []byte, victim *world, path string, fault silentFault, what string) {
	t, storage := p.a.t, victim.medium.FS.(*liar)
	storage.set(path, fault)
	for range 1 + r.IntN(20) {
		switch r.IntN(6) {
		case 0:
			victim.flipAtRest(r, path)
		case 1:
			p.settle()
		default:
			op := randomOp(r, pairSize, 12288, []int64{1, 512, 4096}[r.IntN(3)])
			must(t, p.a.e.Submit(ops(op)))
			apply(want, &op)
		}
		read := randomOp(r, pairSize, 32<<10, 1)
		got, err := p.read(read.Off, read.Len)
		if err := errors.Join(err, diff(got, want[read.Off:][:read.Len])); err != nil {
			t.Fatalf("%s: a client reads %d+%d: %v", what, read.Off, read.Len, err)
		}
	}
	p.settle()
	storage.set("", 0)
	if path != diskPath {
		p.restart(victim) // so that it reads the file
	}
}

// Reads race with writeback and with the fill, in the same blocks. That never looks like corruption.
func TestChecksumsUnderConcurrentUse(t *testing.T) {
	const size = 64 << 10
	w := newWorld(t, 1, size, nil, nil)
	w.primary()
	var done atomic.Bool
	var others sync.WaitGroup
	for i := range uint64(3) {
		others.Go(func() {
			r := rand.New(rand.NewPCG(testutil.Seed(t), i))
			for !done.Load() {
				read := randomOp(r, size, 9000, 1)
				_, err := w.disk.ReadAt(make([]byte, read.Len), read.Off)
				if r.IntN(200) == 0 {
					err = errors.Join(err, w.e.DropChecksums("test"), w.e.FillChecksums(t.Context(), unpaced))
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	r := rand.New(rand.NewPCG(testutil.Seed(t), 9))
	want := make([]byte, size)
	for range testutil.ByTier(60, 600, 6000) {
		for range 20 {
			op := randomOp(r, size, 8192, []int64{1, 4096}[r.IntN(2)])
			must(t, w.e.Submit(ops(op)))
			apply(want, &op)
		}
		must(t, w.e.WriteBack(t.Context()))
	}
	done.Store(true)
	others.Wait()
	must(t, diff(w.content(), want))
	if failed := w.e.Counters().FailedCycles; failed > 0 {
		t.Errorf("%d cycles have failed", failed)
	}
}

// flip inverts a bit directly in the image file, so the engine does not update its checksum.
func (s *servedFile) flip(off int64) error {
	image, err := os.OpenFile(s.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	_, err = image.WriteAt([]byte{s.model[off] ^ 1}, off)
	return errors.Join(err, image.Close())
}

// The fast ways to read from the page cache pass no corrupt block on.
func TestClientsGetNoCorruptBlock(t *testing.T) {
	cfg := checksumsOnHost(t, 1<<20)
	s := newServedFile(t, func(c *EngineConfig) { c.Checksums = cfg })
	must(t, errors.Join(s.flip(0), s.flip(servedSize/2)))
	for _, r := range []extent.Range{{Len: 4096}, {Off: 512, Len: 512}} {
		if done, _ := s.TryReadAt(make([]byte, r.Len), r.Off); done {
			t.Errorf("%v of a corrupt block is read from the page cache", r)
		}
	}
	c, err := nbdclient.Dial(t.Context(), nbdclient.Options{Network: "unix", Address: s.export.Path()})
	must(t, err)
	defer c.Close()
	got := make([]byte, largeRead)
	if err := c.Read(t.Context(), got, servedSize/2); !errors.Is(err, syscall.EIO) {
		t.Errorf("a large read of a corrupt block: %v", err)
	}
	must(t, errors.Join(c.Read(t.Context(), got, 4096), diff(got, s.model[4096:][:largeRead])))
}
