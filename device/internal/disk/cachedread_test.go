package disk

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// withEachResidency runs a test on a disk with an empty cache, with cachestat and as if the kernel lacked that.
func withEachResidency(t *testing.T, test func(*testing.T, *Disk)) {
	for name, byMapping := range map[string]bool{"cachestat": false, "mincore": true} {
		t.Run(name, func(t *testing.T) {
			_, d := cycleOnFile(t, t.TempDir(), batchSpan, 0)
			if !d.first.readsCached.Load() || d.first.residency.byMapping {
				testutil.Skip(t, "the file system has no RWF_NOWAIT or no cachestat")
			}
			d.first.residency.byMapping = byMapping
			must(t, d.Refresh())
			test(t, d)
		})
	}
}

// tryWithoutLoading reads a block outside of the watchdog, and fails the test if that loads any page.
func tryWithoutLoading(t *testing.T, d *Disk, off int64) (done bool) {
	t.Helper()
	before, err := cachedPages(d.first.fd, 0, d.Size())
	must(t, err)
	done = d.TryReadAt(make([]byte, BlockSize), off)
	after, err := cachedPages(d.first.fd, 0, d.Size())
	must(t, err)
	if after > before {
		t.Fatalf("the read at %d has loaded %d pages", off, after-before)
	}
	return done
}

// A read outside of the watchdog must start no I/O, because it would wait in a full queue of the device.
func TestCachedReadLoadsNoMissingPage(t *testing.T) {
	withEachResidency(t, func(t *testing.T, d *Disk) {
		const off = 3 * batchStride
		if tryWithoutLoading(t, d, off) {
			t.Error("a missing block was read")
		}
		_, err := d.WriteAt(make([]byte, BlockSize), off)
		must(t, err)
		if tryWithoutLoading(t, d, off+pageSize-1) {
			t.Error("a block was read whose end is missing")
		}
	})
}

func TestCachedReadContinuesNoReadAhead(t *testing.T) {
	withEachResidency(t, func(t *testing.T, d *Disk) {
		for off := int64(0); off < batchSpan; off += BlockSize {
			if !tryWithoutLoading(t, d, off) {
				must(t, readsAs(d, make([]byte, BlockSize), off))
			}
		}
	})
}

// Cached data needs no watchdog: after a scattered miss, in a part by which the disk has grown, and for a sequential
// reader that has left the part that it has missed.
func TestCachedReadIsAllowed(t *testing.T) {
	withEachResidency(t, func(t *testing.T, d *Disk) {
		const scattered, ahead = 3 * batchStride, maxReadAhead + BlockSize
		must(t, readsAs(d, make([]byte, BlockSize), scattered))
		must(t, os.Truncate(d.Path(), 2*maxReadAhead))
		must(t, d.Refresh())
		_, err := d.WriteAt(make([]byte, 2*BlockSize), ahead)
		must(t, err)
		for _, off := range []int64{scattered, ahead} {
			if !tryWithoutLoading(t, d, off) {
				t.Errorf("the cached block at %d was refused", off)
			}
		}
		tryWithoutLoading(t, d, 0)
		_, err = d.WriteAt(make([]byte, 2*BlockSize), 0)
		must(t, err)
		if !tryWithoutLoading(t, d, BlockSize) {
			t.Error("a sequential reader was refused, although the disk is cached far ahead of it")
		}
	})
}

// A new access time would need the journal of the file system.
func TestCachedReadKeepsAccessTime(t *testing.T) {
	withEachResidency(t, func(t *testing.T, d *Disk) {
		_, err := d.WriteAt(make([]byte, BlockSize), 0)
		must(t, err)
		must(t, unix.Utimes(d.Path(), []unix.Timeval{{Sec: 1}, {Sec: 2}}))
		tryWithoutLoading(t, d, 0)
		var st unix.Stat_t
		must(t, unix.Stat(d.Path(), &st))
		if st.Atim.Sec != 1 {
			t.Errorf("the access time has become %d", st.Atim.Sec)
		}
	})
}

// The mapping for mincore does not keep the lock of a closed disk.
func TestCachedReadsEndWithDisk(t *testing.T) {
	withEachResidency(t, func(t *testing.T, d *Disk) {
		must(t, d.Close())
		openDisk(t, d.Path())
	})
}

var cachedReadMutants = mutants.Group{
	Run:       "^TestCachedRead",
	LongForms: true,
	Needs: func(t *testing.T) {
		batchesOnFile(t, t.TempDir())
	},
	Mutants: []mutants.Mutant{
		{Name: "a miss is tried", In: "disk.backing.readCached", Old: "d.residency.hasAll(off, end)", New: "OLD || true"},
		{Name: "a read ahead is continued",
			In: "disk.backing.readCached", Old: "d.readAheads.follow(off, end, &d.residency)", New: "OLD && false"},
		{Name: "a sequential reader stays slow", In: "disk.readAheads.follow", Old: "cache.has(end+maxReadAhead)", New: "OLD && false"},
		{Name: "one cached page is enough", In: "disk.residency.hasAll", Old: "cached == pagesIn(end-off)", New: "(OLD || cached > 0)"},
		{Name: "the mapping stays", In: "disk.backing.closeBlocking", Old: "d.residency.close()", New: "if false { OLD }"},
	},
}
