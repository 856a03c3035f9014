package disk

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

func openDisk(t testing.TB, path string) *Disk {
	t.Helper()
	d, err := Open(vfs.OS, path)
	must(t, err)
	t.Cleanup(func() { d.Close() })
	return d
}

// sectorsWritten returns how many sectors the kernel has written to the block device so far.
func sectorsWritten(t testing.TB, d *Disk) int64 {
	t.Helper()
	must(t, d.Flush())
	stat, err := os.ReadFile(filepath.Join("/sys/block", filepath.Base(d.Path()), "stat"))
	must(t, err)
	n, err := strconv.ParseInt(strings.Fields(string(stat))[6], 10, 64)
	must(t, err)
	return n
}

// A disk that cannot free space does not offer TRIM. If a TRIM arrives nevertheless, it writes zeros only where there
// is data.
func TestTrimWritesOnlyOverData(t *testing.T) {
	d := openDisk(t, testutil.PlainLoopDevice(t, 64<<20))
	if d.CanTrim() {
		t.Error("CanTrim is true for a disk without discard")
	}
	data := bytes.Repeat([]byte{7}, 64<<10)
	_, err := d.WriteAt(data, 20<<20)
	must(t, err)
	before := sectorsWritten(t, d)
	must(t, d.Discard(0, 64<<20))
	if n := sectorsWritten(t, d) - before; n != int64(len(data)/512) {
		t.Errorf("%d sectors were written, want %d, the size of the data", n, len(data)/512)
	}
	_, err = d.ReadAt(data, 20<<20)
	must(t, err)
	if !extent.AllZero(data) {
		t.Error("the range has data after Discard")
	}
}

// Whatever commands a disk supports, Discard and WriteZeroes make the range read as zeros and change nothing else.
func TestZeroesOfBlockDevices(t *testing.T) {
	const size = 8 << 20
	loop, file := testutil.LoopDevice(t, size)
	for _, c := range []struct {
		name  string
		dev   string
		tune  func(z *zeroing)
		frees bool
	}{
		{"write-zeroes", loop, func(*zeroing) {}, true},
		{"discard", loop, func(z *zeroing) { z.punches, z.writesZeroes, z.granule, z.granuleStart = false, false, 64<<10, 12<<10 }, true},
		{"neither", testutil.PlainLoopDevice(t, size), func(*zeroing) {}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := openDisk(t, c.dev)
			defer d.Close()
			c.tune(&d.first.zeroing)
			if d.CanTrim() != c.frees {
				t.Errorf("CanTrim is %v, want %v", d.CanTrim(), c.frees)
			}
			r := rand.New(rand.NewPCG(testutil.Seed(t), 1))
			want, got := make([]byte, size), make([]byte, size)
			fill(r, want)
			_, err := d.WriteAt(want, 0)
			must(t, err)
			for i := range 30 {
				length := 1 + r.Int64N([]int64{300, 10000, 3 << 20}[i%3])
				off := r.Int64N(size - length + 1)
				if i%4 == 0 {
					must(t, d.WriteZeroes(off, length))
				} else {
					must(t, d.Discard(off, length))
				}
				clear(want[off : off+length])
				_, err := d.ReadAt(got, 0)
				must(t, err)
				if err := diff(got, want); err != nil {
					t.Fatalf("zeroed %d+%d: %v", off, length, err)
				}
			}
			must(t, d.Discard(0, size))
			must(t, d.Flush())
			if n := blocks(t, file); c.frees && n > 300 {
				t.Errorf("%d sectors are still allocated, want at most 300", n)
			}
		})
	}
}

// A long range is zeroed in steps. Between them other requests can run, and the context can end the operation.
func TestZeroingPauses(t *testing.T) {
	const size = 64 << 20
	d := openDisk(t, testutil.PlainLoopDevice(t, size))
	data := bytes.Repeat([]byte{7}, size)
	_, err := d.WriteAt(data, 0)
	must(t, err)
	ctx, cancel := context.WithCancelCause(context.Background())
	stop, pauses := errors.New("closed"), 0
	err = d.zero(ctx, 0, size, true, func(int64) error {
		pauses++
		if pauses == 2 {
			cancel(stop)
		}
		return nil
	})
	wantErr(t, err, stop, "")
	_, err = d.ReadAt(data, 0)
	must(t, err)
	if n := size - len(bytes.TrimLeft(data, "\x00")); n == 0 || n > size/2 {
		t.Errorf("%d bytes were zeroed in two steps, want at most half", n)
	}
}

// free, which makes room on a full disk, writes nothing. It leaves partial granules at the ends of the range alone,
// because they have other data as well.
func TestFreeWritesNothing(t *testing.T) {
	const size, granule = 8 << 20, 64 << 10
	loop, _ := testutil.LoopDevice(t, size)
	d := openDisk(t, loop)
	d.first.zeroing.punches, d.first.zeroing.writesZeroes, d.first.zeroing.granule = false, false, granule
	want := bytes.Repeat([]byte{7}, size)
	_, err := d.WriteAt(want, 0)
	must(t, err)
	before := sectorsWritten(t, d)
	d.free(t.Context(), 4096, 4<<20)
	if n := sectorsWritten(t, d) - before; n != 0 {
		t.Errorf("%d sectors were written, want 0", n)
	}
	clear(want[granule : 4<<20])
	got := make([]byte, size)
	_, err = d.ReadAt(got, 0)
	must(t, err)
	must(t, diff(got, want))
}

// The length of the steps adapts to the disk: short if each byte takes time, long if each command does.
func TestStepLength(t *testing.T) {
	for _, c := range []struct {
		name            string
		perStep, perMiB time.Duration
		longest, atMost int64 // MiB, and steps for 1 GiB
	}{
		{"slow disk", 0, 60 * time.Millisecond, 2, 1024},
		{"quick disk", 0, 100 * time.Microsecond, 64, 24},
		{"thin pool", 600 * time.Millisecond, 0, 64, 24},
		{"busy thin pool", 600 * time.Millisecond, 2 * time.Millisecond, 64, 24},
	} {
		s, steps, longest := stepper{length: minZeroStep}, int64(0), int64(0)
		for done := int64(0); done < 1<<30; steps++ {
			n := min(s.length, 1<<30-done)
			longest, done = max(longest, n>>20), done+n
			s.finished(n, c.perStep+time.Duration(n>>20)*c.perMiB)
		}
		if longest > c.longest || steps > c.atMost {
			t.Errorf("%s: %d steps of up to %d MiB, want at most %d of up to %d MiB", c.name, steps, longest, c.atMost, c.longest)
		}
	}
}
