package disk

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/linux"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

const (
	batchRuns   = 32
	batchStride = 64 << 10
	batchSpan   = batchRuns * batchStride
)

// scatteredRuns returns a batch of single blocks from off on, each with another content.
func scatteredRuns(off int64, version byte) (runs []Run) {
	for i := range int64(batchRuns) {
		data := snapshot.AlignedBuffer(BlockSize)
		copy(data, bytes.Repeat([]byte{version, byte(i)}, BlockSize/2))
		runs = append(runs, Run{Data: data, Off: off + i*batchStride})
	}
	return runs
}

func wantWritten(t *testing.T, d *Disk, runs []Run) {
	t.Helper()
	for _, r := range runs {
		if err := errors.Join(r.Err, readsAs(d, r.Data, r.Off)); err != nil || !r.Written {
			t.Fatalf("the run at %d (written: %v): %v", r.Off, r.Written, err)
		}
	}
}

// needBatches empties the cache of d, and skips the test unless d can take batches of direct requests.
func needBatches(t *testing.T, d *Disk) {
	b := d.first
	queue := linux.TakeAIOQueue()
	if queue == nil {
		testutil.Skip(t, "the kernel has no AIO")
	}
	queue.Release()
	_, err := d.ReadAt(make([]byte, 1), 0)
	seesCache := !b.uncached(0, BlockSize)
	must(t, err)
	_, err = d.ReadAt(make([]byte, batchSpan), 0) // waits for the read ahead
	must(t, errors.Join(err, testutil.DropCached(d.Path())))
	if !b.gainsDirect || b.direct.open(b.fd) == nil || !seesCache || !b.uncached(0, BlockSize) {
		testutil.Skip(t, "the file system gets no direct writes, or has no cachestat")
	}
}

func batchesOnFile(t *testing.T, dir string) (Cycle, *Disk) {
	cycle, d := cycleOnFile(t, dir, batchSpan, pagecache.MinLimit)
	needBatches(t, d)
	return cycle, d
}

func batchesOnDevice(t *testing.T, dev string) (Cycle, *Disk) {
	d := openDisk(t, dev)
	d.LimitCache(pagecache.New(pagecache.MinLimit))
	needBatches(t, d)
	return Cycle{&Writer{dev: d}}, d
}

// mountNew mounts a new file system with sectors of 4096 bytes.
func mountNew(t *testing.T, kind string) (dir, image string) {
	mkfs := testutil.Program(t, "mkfs."+kind)
	dev, image := testutil.LoopDevice(t, 320<<20)
	mustRun(t, "losetup", "--sector-size", "4096", dev)
	mustRun(t, mkfs, "-q", dev)
	dir = t.TempDir()
	if out, err := exec.Command("mount", dev, dir).CombinedOutput(); err != nil {
		testutil.Skip(t, "cannot mount "+kind+": "+string(out))
	}
	t.Cleanup(func() { testutil.Unmount(t, dir) })
	return dir, image
}

// freeze lets all writes to a file system of mountNew hang.
func freeze(t *testing.T, dir string) (thaw func()) {
	mustRun(t, "fsfreeze", "--freeze", dir)
	thaw = sync.OnceFunc(func() { mustRun(t, "fsfreeze", "--unfreeze", dir) })
	t.Cleanup(thaw)
	return thaw
}

// A batch bypasses the page cache, except for its runs that are cached or not aligned.
func TestBatchBypassesCache(t *testing.T) {
	cycle, d := batchesOnFile(t, t.TempDir())
	runs := scatteredRuns(0, 1)
	must(t, cycle.Write(make([]byte, BlockSize), runs[0].Off))
	runs[1].Off += 512
	runs[2].Data = runs[2].Data[:512]
	cycle.WriteBatch(runs)
	for i, r := range runs {
		if direct := d.first.uncached(r.Off, len(r.Data)); direct != (i >= 3) {
			t.Errorf("run %d has bypassed the cache: %v", i, direct)
		}
	}
	want := pagecache.Usage{DirectDisk: (batchRuns - 3) * BlockSize}
	if got := pagecache.UsageOf(d.budget); got != want {
		t.Errorf("the usage is %+v, want %+v", got, want)
	}
	wantWritten(t, d, runs)
}

// Neither small nor large runs bypass the page cache of a file system on which that is slow, or may be unsafe.
func TestBatchKeepsCacheOfOtherFileSystems(t *testing.T) {
	check := func(t *testing.T, dir string) {
		cycle, d := cycleOnFile(t, dir, batchSpan, pagecache.MinLimit)
		runs := scatteredRuns(0, 1)
		cycle.WriteBatch(runs)
		wantWritten(t, d, runs)
		must(t, cycle.Write(snapshot.AlignedBuffer(minDirectWrite), 0))
		if n := pagecache.UsageOf(d.budget).DirectDisk; n != 0 {
			t.Errorf("%d bytes were written directly", n)
		}
	}
	t.Run("overlay", func(t *testing.T) {
		dir := t.TempDir()
		options := "lowerdir=" + t.TempDir() + ",upperdir=" + t.TempDir() + ",workdir=" + t.TempDir()
		if err := syscall.Mount("overlay", dir, "overlay", 0, options); err != nil {
			testutil.Skip(t, "cannot mount overlayfs: "+err.Error())
		}
		t.Cleanup(func() { testutil.Unmount(t, dir) })
		check(t, dir)
	})
	t.Run("btrfs", func(t *testing.T) {
		testutil.Long(t)
		dir, _ := mountNew(t, "btrfs")
		check(t, dir)
	})
}

func TestBatchRepeatsRefusedRuns(t *testing.T) {
	cycle, d := batchesOnFile(t, t.TempDir())
	runs := scatteredRuns(0, 1)
	runs[5].Data = append(snapshot.AlignedBuffer(2 * BlockSize)[1:1], runs[5].Data...)
	cycle.WriteBatch(runs)
	wantWritten(t, d, runs)
}

func TestBatchWithoutQueue(t *testing.T) {
	cycle, d := batchesOnFile(t, t.TempDir())
	for queue := linux.TakeAIOQueue(); queue != nil; queue = linux.TakeAIOQueue() {
		defer queue.Release()
	}
	runs := scatteredRuns(0, 1)
	cycle.WriteBatch(runs)
	wantWritten(t, d, runs)
}

func TestBatchDoesNotGrowTruncatedFile(t *testing.T) {
	cycle, d := batchesOnFile(t, t.TempDir())
	must(t, os.Truncate(d.Path(), batchSpan/2))
	runs := scatteredRuns(0, 1)
	cycle.WriteBatch(runs)
	wantErr(t, runs[batchRuns-1].Err, syscall.ENOSPC, "beyond its end")
}

// The last block of an image is not part of the direct requests, which share one check of the size.
func TestBatchWritesEndOfImageSingly(t *testing.T) {
	cycle, d := batchesOnFile(t, t.TempDir())
	d.first.deviceSize.Store(batchSpan)
	runs := scatteredRuns(batchStride-BlockSize, 1)
	cycle.WriteBatch(runs)
	if d.first.uncached(batchSpan-BlockSize, BlockSize) {
		t.Error("the last block was written with the others")
	}
	wantWritten(t, d, runs)
}

// shrinkingFile loses its second half during a write at its start.
type shrinkingFile struct{ vfs.File }

func (f shrinkingFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if err == nil && off == 0 {
		err = f.Truncate(batchSpan / 2)
	}
	return n, err
}

func TestBatchDoesNotHideTruncationBetweenRuns(t *testing.T) {
	cycle, d := cycleOnFile(t, t.TempDir(), batchSpan, 0)
	d.first.deviceSize.Store(batchSpan)
	d.first.file = shrinkingFile{d.first.file}
	runs := scatteredRuns(0, 1)
	cycle.WriteBatch(runs)
	wantErr(t, runs[batchRuns/2].Err, syscall.EIO, "was truncated")
	if got := d.first.truncatedFrom.Load(); got != batchSpan/2 {
		t.Errorf("the disk counts as lost from %d on, want %d", got, batchSpan/2)
	}
}

func TestBatchOnVolumes(t *testing.T) {
	cycle, d := batchesOnFile(t, t.TempDir())
	_, wal := batchesOnFile(t, t.TempDir())
	layout := volume.Layout{{Len: batchSpan}, {Volume: "wal", Len: batchSpan}}
	_, err := d.Map(layout, layout.Size(), map[string]*Disk{"wal": wal})
	must(t, err)
	inside := scatteredRuns(batchSpan, 1)
	cycle.WriteBatch(inside)
	wantWritten(t, d, inside)
	across := scatteredRuns(batchSpan/2, 2)
	cycle.WriteBatch(across)
	for _, r := range across {
		if r.Written || r.Err != nil {
			t.Fatalf("a batch across volumes has tried the run at %d: %v", r.Off, r.Err)
		}
	}
}

// A reader fills the page cache during a batch. No outdated page stays.
func TestBatchBesideReader(t *testing.T) {
	check := func(t *testing.T, cycle Cycle, d *Disk) {
		for round := range testutil.ByTier(5, 200, 2000) {
			must(t, testutil.DropCached(d.Path()))
			runs := scatteredRuns(0, byte(round+1))
			var wg sync.WaitGroup
			wg.Go(func() { cycle.WriteBatch(runs) })
			for i := range runs {
				d.Prefetch(runs[batchRuns-1-i].Off, BlockSize)
			}
			wg.Wait()
			wantWritten(t, d, runs)
		}
	}
	t.Run("file", func(t *testing.T) {
		cycle, d := batchesOnFile(t, t.TempDir())
		check(t, cycle, d)
	})
	t.Run("device", func(t *testing.T) {
		dev, _ := testutil.LoopDevice(t, batchSpan)
		cycle, d := batchesOnDevice(t, dev)
		check(t, cycle, d)
	})
}

// pausableDevice returns a loop device whose writes hang while dir is frozen. Later reads wait behind them.
func pausableDevice(t *testing.T) (dev, dir string) {
	dir, _ = mountNew(t, "ext4")
	file := filepath.Join(dir, "image")
	must(t, os.WriteFile(file, make([]byte, batchSpan), 0o600))
	out, err := exec.Command("losetup", "-f", "--show", file).Output()
	must(t, err)
	dev = string(bytes.TrimSpace(out))
	t.Cleanup(func() { mustRun(t, "losetup", "-d", dev) })
	return dev, dir
}

func awaitWritesInFlight(t *testing.T, d *Disk, n int) {
	testutil.WaitFor(t, testutil.Timeout, "writes in the device", func() bool {
		counts, err := os.ReadFile(filepath.Join(filepath.Dir(d.first.stat), "inflight"))
		must(t, err)
		return string(bytes.Fields(counts)[1]) == strconv.Itoa(n)
	})
}

// hangInBatch starts a batch on a pausableDevice, and waits until that counts as a hang. resume completes the batch.
func hangInBatch(t *testing.T, cycle Cycle, dir string, runs []Run) (resume func()) {
	d := cycle.w.dev
	thaw := freeze(t, dir)
	var wg sync.WaitGroup
	d.Watch(50*time.Millisecond, func() {})
	wg.Go(func() { cycle.WriteBatch(runs) })
	awaitWritesInFlight(t, d, len(runs))
	testutil.WaitFor(t, testutil.Timeout, "a hang", func() bool { return d.Hang() != nil })
	return func() {
		d.Watch(DefaultDeadline, func() {})
		thaw()
		wg.Wait()
		testutil.WaitFor(t, testutil.Timeout, "the end of the hang", func() bool { return d.Hang() == nil })
	}
}

// A batch on a device that hangs passes the deadline, and completes later. It replaces a page that was cached meanwhile.
func TestBatchOnHangingDevice(t *testing.T) {
	testutil.Long(t)
	dev, dir := pausableDevice(t)
	cycle, d := batchesOnDevice(t, dev)
	runs := scatteredRuns(0, 1)
	resume := hangInBatch(t, cycle, dir, runs)
	// No read can overtake the writes of a loop device, so a write of the old content stands in for the read ahead.
	_, err := d.first.file.WriteAt(make([]byte, BlockSize), runs[3].Off)
	must(t, err)
	resume()
	wantWritten(t, d, runs)
}

// The kernel reports a failed direct write only in its result. The flush has to fail nevertheless, so that the cycle is
// repeated.
func TestBatchWithDeviceErrors(t *testing.T) {
	testutil.Long(t)
	chattr := testutil.Program(t, "chattr")
	dev, dir := pausableDevice(t)
	cycle, d := batchesOnDevice(t, dev)
	image := filepath.Join(dir, "image")
	mustRun(t, chattr, "+i", image) // ext4 then refuses the writes of the loop device
	_, err := d.first.direct.file.WriteAt(snapshot.AlignedBuffer(BlockSize), 0)
	wantErr(t, err, syscall.EIO, "")
	cycle.WriteBatch(scatteredRuns(0, 1))
	wantErr(t, d.Flush(), syscall.EIO, "flush disk")

	mustRun(t, chattr, "-i", image)
	runs := scatteredRuns(0, 1)
	cycle.WriteBatch(runs)
	must(t, d.Flush())
	content, err := os.ReadFile(image)
	must(t, err)
	for _, r := range runs {
		must(t, diff(content[r.Off:][:BlockSize], r.Data))
	}
}

// After a flush, a batch is in the image that a power cut would leave of its file system.
func TestFlushCoversBatch(t *testing.T) {
	testutil.Long(t)
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			dir, image := mountNew(t, kind)
			cycle, d := batchesOnFile(t, dir)
			runs := scatteredRuns(0, 1)
			cycle.WriteBatch(runs)
			if !d.first.uncached(0, batchSpan) {
				t.Error("the batch has gone through the cache")
			}
			must(t, d.Flush())
			cut := filepath.Join(t.TempDir(), "cut")
			mustRun(t, "cp", "--sparse=always", image, cut)
			must(t, d.Close())
			testutil.Unmount(t, dir)
			mustRun(t, "mount", "-o", "loop", cut, dir)
			wantWritten(t, openDisk(t, d.Path()), runs)
		})
	}
}

var batchMutants = mutants.Group{
	Run:       "^TestBatch(Bypasses|Keeps|Repeats|DoesNot|On)",
	LongForms: true,
	Needs: func(t *testing.T) {
		batchesOnFile(t, t.TempDir())
		pausableDevice(t)
	},
	Mutants: []mutants.Mutant{
		{Name: "a failed write counts", In: "disk.batch.writeTogether", Old: "result.Bytes == int64(len(r.Data))", New: "(OLD || true)"},
		{Name: "stale pages stay", In: "disk.batch.hasStalePages", Old: "return b.disk.block", New: "OLD && false"},
		{Name: "cached blocks are dropped",
			In: "disk.batch.directRuns", Old: "d.uncached(r.Off+b.shift, len(r.Data))", New: "(OLD || true)"},
		{Name: "a truncated file grows", In: "disk.batch.checkEnd", Old: "last.Err = b.disk.checkWrite(", New: "return true; OLD"},
		{Name: "any file system gets direct writes", In: "disk.batch.directRuns", Old: "!d.gainsDirect", New: "(OLD && false)"},
		{Name: "a batch crosses volumes", In: "disk.Cycle.WriteBatch", Old: "p.Len == span.Len", New: "OLD || true"},
	},
}
