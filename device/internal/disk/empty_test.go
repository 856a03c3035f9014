package disk

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// trackedDisk opens a disk with a map of empty ranges.
func trackedDisk(t *testing.T, path string, owner emptymap.Owner) (c Cycle, detach func()) {
	d, err := Open(owner.FS, path)
	must(t, err)
	w := NewWriter(WriterConfig{Disk: d, Size: d.Size})
	w.TrackEmpty(owner, logfile.Position{}, 0, slog.New(slog.DiscardHandler))
	t.Cleanup(func() { w.CloseEmpty(false); d.Close() })
	return Cycle{w}, func() { w.CloseEmpty(true); must(t, d.Close()) }
}

func trimAll(t *testing.T, c Cycle) {
	must(t, c.Zero(t.Context(), 0, c.w.dev.Size(), true, nil))
	must(t, c.Finish(0, nil, true))
}

func isEmpty(c Cycle, off int64) bool {
	_, state := c.w.dev.State(off, off+1)
	return state != 0
}

// A block is empty only if its last change was a TRIM that a flush has covered. Writeback and sync run side by side.
func TestOrderOfZeroingWritingAndFlushing(t *testing.T) {
	block := extent.Ranges{{Len: 4096}}
	for _, tc := range []struct {
		before, during string // the flush
		empty          bool
	}{
		{"trim", "", true}, {"discard", "", true}, {"read", "", true}, {"trim copy trim", "", true}, {"fail trim", "", true},
		{"trim copy", "", false}, {"discard write", "", false}, {"trim", "copy", false}, {"trim copy", "discard", false},
		{"trim fail", "", false}, {"fail read", "", false},
	} {
		fsys := crashfs.New(1)
		must(t, fsys.AddDisk("/disk", 1<<20, nil))
		c, _ := trackedDisk(t, "/disk", emptymap.Owner{FS: fsys, Path: "/empty"})
		play := func(steps string) error {
			for step := range strings.FieldsSeq(steps) {
				chunk := c.w.BeginChunk(block)
				switch step {
				case "trim":
					must(t, c.Zero(t.Context(), 0, 4096, true, nil))
				case "write":
					must(t, c.Write([]byte{1}, 0))
				case "discard":
					must(t, chunk.Write(block, nil))
				case "copy":
					must(t, chunk.Write(extent.Ranges{{Len: 1}}, []byte{1}))
				case "read":
					chunk.FoundZeroes(block)
				case "fail":
					fsys.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "/disk", Err: syscall.EIO, Count: 1})
					wantErr(t, c.w.dev.Flush(), syscall.EIO, "flush")
				}
				chunk.End()
			}
			return nil
		}
		play(tc.before)
		must(t, c.w.dev.emptyTracker().learn(func() error { return play(tc.during) }))
		if isEmpty(c, 0) != tc.empty {
			t.Errorf("%+v: got the opposite", tc)
		}
	}
}

// The kernel's counters prove that a detached disk is unchanged, and reveal a single write.
func TestOfflineFingerprintOfBlockDevice(t *testing.T) {
	dev, _ := testutil.LoopDevice(t, 8<<20)
	owner := emptymap.Owner{FS: vfs.OS, Path: filepath.Join(t.TempDir(), "empty"), Unlogged: true}
	c, detach := trackedDisk(t, dev, owner)
	if instance, _ := c.w.dev.first.countedWrites(); instance == "" {
		testutil.Skip(t, "the kernel does not number its block devices")
	}
	trimAll(t, c)
	detach()
	if c, detach = trackedDisk(t, dev, owner); !isEmpty(c, 0) {
		t.Error("the map of an unchanged disk was dropped")
	}
	detach()
	mustRun(t, "dd", "if=/dev/urandom", "of="+dev, "bs=4096", "seek=1000", "count=1")
	owner.Unlogged = false
	if c, _ = trackedDisk(t, dev, owner); isEmpty(c, 0) {
		t.Error("the map has survived a foreign write")
	}
}

// touchedBytes is what a block device has read, written and discarded.
func touchedBytes(t *testing.T, dev string) (sum int64) {
	stat, err := os.ReadFile("/sys/class/block/" + filepath.Base(dev) + "/stat")
	must(t, err)
	for _, i := range []int{2, 6, 13} {
		n, err := strconv.ParseInt(strings.Fields(string(stat))[i], 10, 64)
		must(t, err)
		sum += 512 * n
	}
	return sum
}

func TestSecondTrimOfBlockDevice(t *testing.T) {
	const size, writes, granule = 64 << 30, 16, 64 << 10
	for name, tc := range map[string]struct {
		punches       bool
		granule, cost int64 // cost of one write
	}{"fast zeroes": {true, 0, 4096}, "thin": {false, granule, granule}, "no TRIM": {false, 0, 2 * 4096}} {
		t.Run(name, func(t *testing.T) {
			dev, _ := testutil.LoopDevice(t, size)
			c, _ := trackedDisk(t, dev, emptymap.Owner{FS: vfs.OS, Path: filepath.Join(t.TempDir(), "empty")})
			trimAll(t, c)
			d := c.w.dev
			d.first.zeroing = zeroing{punches: tc.punches, granule: tc.granule}
			for off := int64(1<<30 + 5000); off < size; off += size / writes {
				must(t, c.w.ExpectWrites(func(yield func(int64, int64) bool) { yield(off, 1) }, logfile.Position{}, logfile.Position{}))
				must(t, c.Write([]byte{1}, off))
			}
			must(t, d.Flush())
			before := touchedBytes(t, dev)
			trimAll(t, c)
			if got := touchedBytes(t, dev) - before; got > writes*tc.cost+2<<20 { // udev reads a new device
				t.Errorf("the TRIM has touched %d bytes for %d writes", got, writes)
			}
			for off, p := int64(1<<30+5000), []byte{1}; off < size; off += size / writes {
				if _, err := d.ReadAt(p, off); err != nil || p[0] != 0 || !isEmpty(c, off) {
					t.Fatalf("the byte at %d is %d (%v), or does not count as empty", off, p[0], err)
				}
			}
		})
	}
}

// emptyMutants: the tests above notice each missing check.
var emptyMutants = mutants.Group{
	Run: "TestOrderOfZeroingWritingAndFlushing",
	Mutants: []mutants.Mutant{
		{Name: "the epoch of the disk is ignored", In: "disk.emptyTracker.learn", Old: " || t.dev.Epoch() != t.epoch", New: ""},
		{Name: "a flush forgets its zeroes", In: "disk.emptyTracker.learn", Old: "flushed = append(flushed, c)", New: ""},
		{Name: "a written range stays empty", In: "disk.Cycle.write", Old: "c.w.dev.emptyTracker().writing(off, int64(len(p)))", New: ""},
	},
}
