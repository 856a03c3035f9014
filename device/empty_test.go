package device

import (
	"bytes"
	"io/fs"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"mars/device/nbd"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
)

const (
	emptyPath   = logDir + "/local-a/empty"
	trimmedSize = 1 << 20
	unprobed    = 129 * 4096 // a start does not read this block of an empty disk
)

// trimmedWorld returns a primary whose disk had data, and is trimmed.
func trimmedWorld(t *testing.T) *world {
	w := newWorld(t, 1, trimmedSize, bytes.Repeat([]byte{7}, trimmedSize), nil)
	w.primary()
	w.writeBack(nbd.Op{Kind: nbd.OpTrim, Len: trimmedSize})
	w.wantEmpty(trimmedSize)
	return w
}

func (w *world) writeBack(ops ...nbd.Op) {
	w.t.Helper()
	must(w.t, w.e.Submit(ops))
	must(w.t, w.e.wb.Drain(w.t.Context()))
}

// setOwner applies to the next open.
func (w *world) setOwner(o emptymap.Owner) {
	o.Path = emptyPath
	w.tune = func(c *EngineConfig) { c.Empty = o }
}

func oneByte(off int64) nbd.Op { return nbd.Op{Off: off, Len: 1, Data: []byte{1}} }

// knownEmpty returns how many bytes of the disk count as empty, and whether all of them are zero.
func (w *world) knownEmpty() (bytes int64, zero bool) {
	w.disk.CloseChecksums(false) // they would hide a mistake of the map
	content := w.diskContent()
	zero = true
	for off := int64(0); off < w.e.Size(); {
		n, empty := w.disk.ForSnapshots(nil).Extent(off, w.e.Size())
		if empty {
			bytes, zero = bytes+n, zero && extent.AllZero(content[off:off+n])
		}
		off += n
	}
	return bytes, zero
}

func (w *world) wantEmpty(want int64) {
	w.t.Helper()
	if got, zero := w.knownEmpty(); got != want || !zero {
		w.t.Fatalf("%d bytes count as empty, want %d; all are zero: %v", got, want, zero)
	}
}

// foreignWrite changes a byte of the disk as another program does.
func (w *world) foreignWrite(off int64) {
	f, err := w.fs.OpenFile(diskPath, os.O_RDWR, 0)
	must(w.t, err)
	defer f.Close()
	_, err = f.WriteAt([]byte{9}, off)
	must(w.t, err)
}

// afterPowerCut returns the world that a power cut leaves now.
func (w *world) afterPowerCut() *world {
	pos, end := w.jour.get()
	return w.at(w.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1))), &memCheckpointer{pos: pos, end: end})
}

func TestSecondTrimZeroesOnlyWrittenBlocks(t *testing.T) {
	w := trimmedWorld(t)
	w.writeBack(oneByte(5000), oneByte(unprobed), nbd.Op{Kind: nbd.OpZeroes, Off: 16384, Len: 4096, NoHole: true})
	w = w.afterPowerCut()
	w.wantEmpty(trimmedSize - 3*4096)
	w.primary()
	var written atomic.Int64
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Delay: func(op crashfs.Op) { written.Add(int64(op.Len)) }})
	w.writeBack(nbd.Op{Kind: nbd.OpTrim, Len: trimmedSize})
	w.wantEmpty(trimmedSize)
	if written.Load() != 3*4096 {
		t.Errorf("the TRIM has written %d bytes, want three blocks", written.Load())
	}
}

func TestEmptyMapIsDroppedInDoubt(t *testing.T) {
	for name, change := range map[string]func(*world){
		"other member":       func(w *world) { w.setOwner(emptymap.Owner{FS: w.fs, Member: "other"}) },
		"position was set":   func(w *world) { w.setOwner(emptymap.Owner{FS: w.fs, Start: "other"}) },
		"adopted disk":       func(w *world) { w.setOwner(emptymap.Owner{FS: w.fs, Replaced: true}) },
		"interrupted sync":   func(w *world) { w.setOwner(emptymap.Owner{FS: w.fs, Unlogged: true}) },
		"changed superblock": func(w *world) { w.foreignWrite(5000) },
		"other content": func(w *world) {
			for off := int64(trimmedSize / 2); off < trimmedSize; off += 4096 {
				w.foreignWrite(off)
			}
		},
		"release without the map": func(w *world) {
			w.setOwner(emptymap.Owner{})
			w.open()
			w.primary()
			w.writeBack(oneByte(unprobed))
			w.close()
			w.tune = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := trimmedWorld(t)
			w.close()
			w.open()
			w.wantEmpty(trimmedSize)
			w.close()
			change(w)
			w.open()
			w.wantEmpty(0)
			w.tune = nil
			w.afterPowerCut().wantEmpty(0)
		})
	}
}

// A fake-sync says that another program has filled the disk. That is impossible while marsd has it open.
func TestEmptyMapAndFakeSync(t *testing.T) {
	var faked atomic.Value
	faked.Store("never")
	w := trimmedWorld(t)
	w.close()
	w.setOwner(emptymap.Owner{FS: w.fs, Accepted: func() string { return faked.Load().(string) }})
	w.open()
	w.primary()
	w.writeBack(nbd.Op{Kind: nbd.OpTrim, Len: trimmedSize})
	faked.Store("while open")
	w.close()
	w.open()
	w.wantEmpty(trimmedSize)
	w.close()
	faked.Store("while closed")
	w.open()
	w.wantEmpty(0)
}

func TestEmptyMapInEmergencyMode(t *testing.T) {
	w := trimmedWorld(t)
	w.direct()
	repair := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "empty*", Err: syscall.ENOSPC})
	must(t, w.e.Submit([]nbd.Op{oneByte(unprobed)}))
	must(t, w.flush())
	w.wantEmpty(trimmedSize - 4096)
	w.afterPowerCut().wantEmpty(0)
	repair()
	must(t, w.e.StartLogging(name(gapSeq, "a")))
	w.writeBack(oneByte(0))
	w.afterPowerCut().wantEmpty(trimmedSize - 2*4096)
}

func TestWritebackGoesOnWithoutEmptyMap(t *testing.T) {
	w := trimmedWorld(t)
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "empty*", Err: syscall.ENOSPC})
	w.writeBack(oneByte(unprobed))
	w.wantEmpty(0)
	w.afterPowerCut().wantEmpty(0)
}

func TestTrimIsRepeatedAfterFailedFlush(t *testing.T) {
	w := trimmedWorld(t)
	w.writeBack(nbd.Op{Len: trimmedSize, Data: bytes.Repeat([]byte{1}, trimmedSize)})
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: diskPath, Err: syscall.EIO, Count: 2})
	w.writeBack(nbd.Op{Kind: nbd.OpTrim, Len: trimmedSize})
	w.afterPowerCut().wantEmpty(trimmedSize)
}

// A read for verify finds a foreign write, so that the TRIM of a repair is carried out.
func TestForeignWriteDropsEmptyMap(t *testing.T) {
	w := trimmedWorld(t)
	p := make([]byte, trimmedSize)
	must(t, w.disk.ForSnapshots(nil).ReadDirect(p, 0))
	w.wantEmpty(trimmedSize)
	w.foreignWrite(unprobed)
	must(t, w.disk.ForSnapshots(nil).ReadDirect(p, 0))
	w.wantEmpty(0)
	w.writeBack(nbd.Op{Kind: nbd.OpTrim, Off: unprobed, Len: 4096})
	w.wantEmpty(4096)
}

// The source of a sync reads no empty range. The target relies on none, and learns those of the source.
func TestSyncWithEmptyRanges(t *testing.T) {
	everything := NewDirtyBitmap(trimmedSize, 0)
	everything.Add(0, trimmedSize)
	for _, only := range []*DirtyBitmap{nil, everything} {
		src, w := trimmedWorld(t), trimmedWorld(t)
		src.writeBack(oneByte(5000))
		w.close()
		w.open()
		w.foreignWrite(unprobed)
		source := &engineSource{e: src.e}
		_, err := w.e.FullSync(t.Context(), asked(source), only, 0, trimmedSize, func(SyncProgress) {})
		must(t, err)
		must(t, diff(w.diskContent(), src.diskContent()))
		if n := source.digested.Load(); n > DefaultGranule+4096 { // its granule, and then the block itself
			t.Errorf("the source has read %d bytes for one block", n)
		}
		w.afterPowerCut().wantEmpty(trimmedSize - 4096)
	}
}

func TestZeroedGrowthIsEmpty(t *testing.T) {
	for _, cancelled := range []bool{false, true} {
		w, want := growingWorld(t, largeDevice), int64(largeDevice-smallDevice)
		w.e.PrepareGrowth(largeDevice, true)
		w.until("the disk is ready", func(s Status) bool { return s.Growth.Ready == largeDevice })
		if cancelled {
			w.e.PrepareGrowth(largeDevice, false)
			want = 0
		}
		must(t, w.e.Resize(largeDevice))
		w.wantEmpty(want)

		w = w.afterPowerCut() // with the old size
		must(t, w.e.Resize(largeDevice))
		w.wantEmpty(0)
	}
}

// lossyFS drops the writes to its files.
type lossyFS struct{ vfs.FS }

type lossyFile struct{ vfs.File }

func (d lossyFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	return lossyFile{f}, err
}

func (lossyFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

// Negative control: knownEmpty notices a map that has missed the writes of a sync.
func TestEmptyMapMutant(t *testing.T) {
	src, w := trimmedWorld(t), trimmedWorld(t)
	src.writeBack(oneByte(unprobed))
	w.close()
	w.setOwner(emptymap.Owner{FS: lossyFS{w.fs}})
	w.open()
	_, err := w.e.FullSync(t.Context(), asked(&engineSource{e: src.e}), nil, 0, trimmedSize, func(SyncProgress) {})
	must(t, err)
	if _, zero := w.afterPowerCut().knownEmpty(); zero {
		t.Error("the outdated map was not noticed")
	}
}
