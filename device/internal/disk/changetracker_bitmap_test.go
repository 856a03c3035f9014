package disk

import (
	"bytes"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"

	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

const bitmapPath = writtenPath + bitmapSuffix

// gapRecord is a ChangeTracker in the gap between logs 1 and 10.
type gapRecord struct {
	*ChangeTracker
	t       *testing.T
	files   *crashfs.FS
	written *DirtyBitmap // the model
}

func newGapRecord(t *testing.T, size int64) *gapRecord {
	g := &gapRecord{t: t, files: crashfs.New(1), written: NewDirtyBitmap(size, 0)}
	must(t, g.files.MkdirAll(logDir))
	g.ChangeTracker = OpenChangeTracker(g.files, writtenPath, size, 0, logfile.Position{Log: name(1, "a")}, nil)
	must(t, g.setLog(name(1, "a"), name(10, "a")))
	must(t, g.beginLogGap(10))
	return g
}

// put records a batch of writes of 4 KiB.
func (g *gapRecord) put(offsets ...int64) {
	var list []int64
	for _, off := range offsets {
		list = append(list, off, 4096)
	}
	must(g.t, g.markBitmap(InGap, ranges(list...)))
	for _, off := range offsets {
		g.written.Add(off, 4096)
	}
}

func (g *gapRecord) reopen() {
	g.ChangeTracker = OpenChangeTracker(g.files, writtenPath, g.written.size, 0, logfile.Position{Log: name(10, "a")}, nil)
}

// want checks that the files in fs cover the model, and at most surplus bytes more.
func (g *gapRecord) want(fs *crashfs.FS, kind WriteKind, seq int, surplus int64) {
	g.t.Helper()
	m := NewDirtyBitmap(g.written.size, 0)
	must(g.t, ReadChangeTracker(fs, writtenPath, m.size, name(10, "a")).AddSince(kind, seq, m))
	n, least := m.Bytes(), g.written.Bytes()
	m.addAll(g.written)
	if m.Bytes() != n || n > least+surplus {
		g.t.Errorf("%d bytes are marked and %d are missing; want %d and at most %d more", n, m.Bytes()-n, least, surplus)
	}
}

// On 10 TiB a scattered write costs at most 1 MiB of comparison, and a crash at most 16 GiB more. Neither needs space.
func TestFineRecordOfTerabytes(t *testing.T) {
	const size, batch = 10 << 40, 1000
	r, g := rand.New(rand.NewPCG(testutil.Seed(t), 1)), newGapRecord(t, size)
	g.files.SetCapacity(1 << 30)
	free, total, err := g.files.FreeSpace(logDir)
	must(t, err)
	g.files.SetCapacity(total - free)
	var crashed []*crashfs.FS
	g.files.OnOp(func(c *crashfs.Cut) {
		if c.Op.Kind == crashfs.OpDatasync {
			crashed = append(crashed, c.Crash(crashfs.Subset, r))
		}
	})
	for range 3 {
		offsets, before := make([]int64, batch), *g
		before.written = g.written.resized(size, 0)
		for i := range offsets {
			offsets[i] = r.Int64N(size/4096) * 4096
		}
		crashed = nil
		g.put(offsets...)
		if len(crashed) != 1 {
			t.Fatalf("%d syncs for one batch, want 1", len(crashed))
		}
		before.want(crashed[0], InGap, 2, 16<<30)
		g.want(g.files.Crash(crashfs.LoseAll, r), InGap, 2, maxAhead)
	}
	g.files.OnOp(nil)
	must(t, g.endLogGap(10, g.written.ranges()))
	g.reopen()
	g.want(g.files, InGap, 2, 0)
	if n := g.written.Bytes(); n > 3*batch<<20 {
		t.Errorf("%d bytes for %d writes, want at most 1 MiB each", n, 3*batch)
	}
}

// Writes in order take one sync for 4 MiB, and writes to recorded places take none.
func TestFineRecordSyncs(t *testing.T) {
	g, syncs := newGapRecord(t, 1<<30), 0
	g.files.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Delay: func(crashfs.Op) { syncs++ }})
	for _, want := range []int{4, 0} {
		syncs = 0
		for off := int64(0); off < 16<<20; off += 32 << 10 {
			g.put(off)
		}
		if syncs != want {
			t.Errorf("%d syncs, want %d", syncs, want)
		}
		g.reopen()
	}
}

func TestFineRecordFileSize(t *testing.T) {
	for size, most := range map[int64]int64{1 << 20: 1 << 10, 1 << 30: 3 << 10, 1 << 50: 4200 << 10} {
		info, err := newGapRecord(t, size).files.Lstat(bitmapPath)
		must(t, err)
		if info.Size() > most {
			t.Errorf("a device of %d bytes reserves %d, want at most %d", size, info.Size(), most)
		}
	}
}

// Growth keeps all marks, also if regions and granules double, and if it happens while the disk is closed.
func TestRecordsGrow(t *testing.T) {
	g := newGapRecord(t, 1<<30)
	g.put(5 << 20)
	for _, size := range []int64{1 << 40, 3 << 40} {
		g.resize(size)
		g.written = g.written.resized(size, 0)
		g.put(size - 4096)
	}
	must(t, g.endLogGap(10, g.written.ranges()))
	g.written = g.written.resized(5<<40, 0)
	g.reopen()
	g.want(g.files, InGap, 2, 0)
}

// Logs after the gap are as exact as the gap. When the record has ended, its writes do not count for the next gap.
func TestFineRecordEnds(t *testing.T) {
	g := newGapRecord(t, 1<<30)
	must(t, g.endLogGap(10, ranges()))
	must(t, g.mark(InLog, 10, ranges(0, 1<<20)))
	g.written.Add(0, 1<<20)
	g.want(g.files, InLog, 10, 0)
	must(t, g.update(g.endBitmap))
	must(t, g.beginLogGap(20))
	g.want(g.files, InLog, 10, 3<<20)
	g.written = NewDirtyBitmap(1<<30, 0)
	g.put(2 << 20)
	must(t, g.endLogGap(20, g.written.ranges()))
	g.want(g.files, InGap, 11, 0)
}

// A bitmap that can lack writes is not used: a gap that has ended counts in whole regions, and another one is unknown.
func TestFineRecordIsLost(t *testing.T) {
	for cause, lose := range map[string]func(*gapRecord){
		"version 0.4 has opened the disk": func(g *gapRecord) { must(g.t, g.update(g.endBitmap)) },
		"removed":                         func(g *gapRecord) { must(g.t, g.files.Remove(bitmapPath)) },
		"damaged": func(g *gapRecord) {
			f, err := g.files.OpenFile(bitmapPath, os.O_RDWR, 0)
			must(g.t, err)
			f.WriteAt([]byte{0}, sectorSize)
		},
		"sync fails": func(g *gapRecord) {
			g.files.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "written-fine", Err: syscall.ENOSPC})
		},
	} {
		t.Run(cause, func(t *testing.T) {
			g := newGapRecord(t, 1<<30)
			g.put(0)
			lose(g)
			g.put(8 << 20)
			killed := OpenChangeTracker(g.files.KillState(), writtenPath, 1<<30, 0, logfile.Position{Log: name(10, "a")}, nil)
			must(t, killed.beginLogGap(20))
			wantErr(t, killed.AddSince(InGap, 2, NewDirtyBitmap(1<<30, 0)), ErrChangesUnknown, "was killed")
			must(t, g.endLogGap(10, g.written.ranges()))
			g.reopen()
			must(t, g.beginLogGap(20))
			must(t, g.endLogGap(20, ranges()))
			g.want(g.files, InGap, 2, 8<<20)
		})
	}
}

func TestGoldenFineRecord(t *testing.T) {
	g := newGapRecord(t, 300<<20)
	g.put(64<<10, 299<<20)
	must(t, g.bitmap.dropAhead())
	got, err := g.files.ReadFile(bitmapPath)
	must(t, err)
	const golden = "testdata/written-fine"
	if *update {
		must(t, os.WriteFile(golden, got, 0o644))
	}
	want, err := os.ReadFile(golden)
	must(t, err)
	if !bytes.Equal(got, want) {
		t.Errorf("the file differs from %s; a new format needs a new version number", golden)
	}
}

func FuzzBitmapFile(f *testing.F) {
	golden, err := os.ReadFile("testdata/written-fine")
	must(f, err)
	f.Add(int64(300<<20), int64(DefaultGranule), golden[sectorSize:])
	f.Add(int64(1<<62), int64(0), golden)
	f.Fuzz(func(t *testing.T, size, granule int64, rest []byte) {
		for _, b := range [][]byte{rest, append(encodeBitmapHead(size, granule), rest...)} {
			if m, err := decodeBitmapFile(b); err == nil {
				back, err := decodeBitmapFile(encodeBitmapFile(m))
				must(t, err)
				if !bytes.Equal(back.bits, m.bits) {
					t.Error("the bitmap has changed")
				}
			}
		}
	})
}
