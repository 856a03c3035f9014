package snapshot

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"syscall"
	"testing"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/timeline"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

func (w *world) flipBit(path string, off int64, bit int) {
	f, err := w.fs.OpenFile(path, os.O_RDWR, 0)
	must(w.t, err)
	var b [1]byte
	_, readErr := f.ReadAt(b[:], off)
	_, writeErr := f.WriteAt([]byte{b[0] ^ 1<<bit}, off)
	must(w.t, errors.Join(readErr, writeErr, f.Close()))
}

// takeWritten takes the writable snapshot "w", writes its first two blocks, and returns its file and its content.
func (w *world) takeWritten() (*blockFile, []byte) {
	snap, base := w.take(Spec{Name: "w", Writable: true})
	want := append(w.random(2*blockSize), base[2*blockSize:]...)
	must(w.t, errors.Join(snap.WriteAt(want[:2*blockSize], 0), snap.Flush()))
	return snap.scratch.file, want
}

// wantFirstBlockFails checks that only the first block of "w" fails, until it is written.
func (w *world) wantFirstBlockFails(want []byte) {
	w.t.Helper()
	snap := w.Get("w")
	got := make([]byte, blockSize)
	if err := snap.ReadAt(got, 0); !errors.Is(err, syscall.EIO) {
		w.t.Fatalf("the damaged block gives %v", err)
	}
	must(w.t, snap.ReadAt(got, blockSize))
	must(w.t, snap.WriteAt(want[:blockSize], 0))
	must(w.t, hasContent(snap, want))
}

func TestFlippedOwnWrite(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	f, want := w.takeWritten()
	w.flipBit(f.path, f.dataStart+77, 0)
	w.wantFirstBlockFails(want)
	w.flipBit(f.path, f.dataStart+77, 0)
	w.reopen()
	w.wantFirstBlockFails(want)
}

func TestFlippedOwnWriteInTransfer(t *testing.T) {
	seed := testutil.Seed(t)
	m := &moved{from: &windowWorld{world: newWorld(t, seed)}, to: &windowWorld{world: newWorld(t, seed)}, asked: func() error { return nil }}
	m.to.lastID = 100
	f, want := m.from.takeWritten()
	m.from.flipBit(f.path, f.dataStart+77, 0)
	must(t, m.run())
	m.to.wantFirstBlockFails(want)
}

// A flipped bit in the table of scratch space, or in its copy, costs nothing.
func TestFlippedFlags(t *testing.T) {
	for _, suffix := range []string{newSuffix, sumSuffix} {
		for bit := range 3 {
			w := newWorld(t, testutil.Seed(t))
			f, want := w.takeWritten()
			for region := range f.regions() {
				w.flipBit(filepath.Join(stateDir, fileName(f.id, suffix)), blockSize+region, bit)
			}
			must(t, hasContent(w.Get("w"), want))
		}
	}
}

// Writes of another release, and those during an error of the checksums, are no damage. They are checked after a read.
func TestOwnWritesWithoutChecksums(t *testing.T) {
	for _, otherRelease := range []bool{false, true} {
		w := newWorld(t, testutil.Seed(t))
		f, want := w.takeWritten()
		cfg := w.cfg
		want[77] ^= 1
		if otherRelease {
			w.flipBit(f.path, f.dataStart+77, 0)
			cfg.Era++
		} else {
			w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "*.sum", Count: 1, Err: syscall.ENOSPC})
			must(t, w.Get("w").WriteAt(want[:blockSize], 0))
		}
		must(t, w.Close())
		w.Store = Open(cfg)
		must(t, w.Attach(w.disk, exactly(w.at)))
		must(t, hasContent(w.Get("w"), want))
		w.flipBit(f.path, f.dataStart+78, 0)
		w.wantFirstBlockFails(want)
	}
}

// No flipped bit changes the catalog: the spare copy replaces it.
func TestFlippedCatalog(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	w.take(Spec{Name: "a"})
	path := filepath.Join(stateDir, catalogName)
	text, err := w.fs.ReadFile(path)
	must(t, err)
	want, err := readCatalog(w.fs, stateDir)
	must(t, err)
	for bit := range 8 * len(text) {
		w.flipBit(path, int64(bit/8), bit%8)
		if got, err := readCatalog(w.fs, stateDir); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("bit %d gives %+v, %v", bit, got, err)
		}
		w.flipBit(path, int64(bit/8), bit%8)
	}
}

// The retained log is checked at each read, and not only when its recovery point is opened.
func TestFlippedKeptLog(t *testing.T) {
	w := newWindowWorld(t, testutil.Seed(t), timeline.Policy{Keep: time.Hour})
	w.writeSome(20)
	snap, err := w.window.Open(t.Context(), Spec{Name: "s"}, timeline.PointInTime{At: w.at})
	must(t, err)
	for _, seg := range snap.window.Log {
		path := w.window.files().Path(seg)
		file, _ := w.fs.ReadFile(path) // an empty segment has none
		for at := blockSize; at < len(file); at++ {
			if bytes.HasPrefix(file[at:], file[blockSize:][:8]) { // a record begins
				w.flipBit(path, int64(at+logrecord.HeaderSize), 0)
			}
		}
	}
	if _, err := readAll(snap); !errors.Is(err, syscall.EIO) {
		t.Errorf("the read gives %v", err)
	}
}

// flippedMutants are the negative control of the checks in this file.
var flippedMutants = mutants.Group{
	Mutants: []mutants.Mutant{
		{Name: "checksums are not compared", Run: "^TestFlippedOwnWrite$",
			In: "snapshot.sumFile.check", Old: "want != noSum &&", New: "want == noSum &&"},
		{Name: "any version repairs a block", Run: "^TestDamagedBlockIsRepaired$",
			In: "snapshot.Snapshot.repair", Old: "version) == at.sum", New: "version) != 0"},
		{Name: "the catalog is not checked", Run: "^TestFlippedCatalog$",
			In: "snapshot.verifyChecksum", Old: "\t\treturn errChecksum", New: "\t\treturn nil"},
		{Name: "a kept record is not checked", Run: "^TestFlippedKeptLog$",
			In: "logrecord.IsSealedWrite", Old: "sum == h.seal", New: "sum != 0"},
	},
}
