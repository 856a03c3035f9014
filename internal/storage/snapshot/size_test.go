package snapshot

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// largeStore is a Store of 10 TiB that counts the reads of its files. It is its own disk: blocks before dataEnd begin
// with their offset and the number of deltas, and the others are zeroes.
type largeStore struct {
	*world
	vfs.FS
	dir            string
	dataEnd, holes int64 // offsets; from holes on, the disk knows of its zeroes
	taken          uint64

	reads, readBytes, diskBytes atomic.Int64
}

const largeSize = 10 << 40

func newLargeStore(t *testing.T, dataEnd, holes int64) *largeStore {
	w := &world{t: t, rng: rand.New(rand.NewPCG(testutil.Seed(t), 1)), at: logrecord.Position{Log: logrecord.Name{Seq: 1, Host: "a"}}}
	s := &largeStore{world: w, FS: vfs.OS, dir: testutil.MemoryDir(t), dataEnd: dataEnd, holes: holes}
	s.open()
	t.Cleanup(func() { s.Close() })
	return s
}

func (s *largeStore) open() {
	s.Store = Open(Config{FS: s, StateDir: s.dir, Log: slog.New(slog.DiscardHandler), Room: func(_ string, bytes int64) error {
		if bytes > 64<<20 {
			return syscall.ENOSPC
		}
		return nil
	}})
	must(s.t, s.Attach(s, Zone{}))
}

func (s *largeStore) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	return countedFile{f, s}, err
}

type countedFile struct {
	vfs.File
	s *largeStore
}

func (f countedFile) ReadAt(p []byte, off int64) (int, error) {
	f.s.reads.Add(1)
	f.s.readBytes.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

func (s *largeStore) ReadAt(p []byte, off int64) error {
	s.diskBytes.Add(int64(len(p)))
	for clear(p); len(p) > 0 && off < s.dataEnd; p, off = p[blockSize:], off+blockSize {
		binary.LittleEndian.PutUint64(p, uint64(off)+s.taken)
	}
	return nil
}

func (s *largeStore) ReadDirect(p []byte, off int64) error { return s.ReadAt(p, off) }
func (s *largeStore) Prefetch(int64, int64)                {}

func (s *largeStore) Extent(off, end int64) (int64, bool) {
	if off < s.holes {
		return min(end, s.holes) - off, false
	}
	return end - off, true
}

// delta takes a snapshot, and saves ranges with a length.
func (s *largeStore) delta(length int64, offsets ...int64) *Snapshot {
	s.taken++
	snap, err := s.Take(Spec{Name: fmt.Sprint(s.taken)}, s.at, largeSize)
	must(s.t, err)
	must(s.t, s.Save(s.t.Context(), func(yield func(int64, int64) bool) {
		for i := 0; i < len(offsets) && yield(offsets[i], length); {
			i++
		}
	}))
	return snap
}

// scatter adds deltas with random blocks, and returns the first delta of each block.
func (s *largeStore) scatter(deltas, blocks int) map[int64]uint64 {
	first := make(map[int64]uint64)
	for range deltas {
		var offsets []int64
		for len(offsets) < blocks {
			if off := s.rng.Int64N(s.dataEnd/blockSize) * blockSize; first[off] == 0 {
				first[off], offsets = s.taken+1, append(offsets, off)
			}
		}
		slices.Sort(offsets)
		s.delta(blockSize, offsets...)
	}
	return first
}

// checkOldest reads the blocks of scatter from the oldest snapshot.
func (s *largeStore) checkOldest(first map[int64]uint64) {
	snap, p := s.Get("1"), make([]byte, blockSize)
	for off, delta := range first {
		must(s.t, snap.ReadAt(p, off))
		if binary.LittleEndian.Uint64(p) != uint64(off)+delta {
			s.t.Fatalf("the block at %d is not that of period %d", off, delta)
		}
	}
}

// within fails if do reads the files more often than a limit, or more than a page each time.
func (s *largeStore) within(what string, limit int, do func()) {
	s.t.Helper()
	s.reads.Store(0)
	s.readBytes.Store(0)
	do()
	if s.reads.Load() > int64(limit) || s.readBytes.Load() > int64(limit)*blockSize {
		s.t.Errorf("%s: %d reads of %d bytes, want at most %d", what, s.reads.Load(), s.readBytes.Load(), limit)
	}
}

func (s *largeStore) space() (bytes int64) {
	entries, _ := os.ReadDir(s.dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
	}
	return bytes
}

// Space, a start, a read, the list of changes and a merge cost what was saved, whatever the size and the deltas are.
func TestCostFollowsSavedBlocks(t *testing.T) {
	const deltas, blocks = 120, 100
	s := newLargeStore(t, largeSize, largeSize)
	first := s.scatter(deltas, blocks)
	if saved := int64(len(first)) * blockSize; s.space() > saved*103/100 {
		t.Errorf("%d bytes take %d", saved, s.space())
	}
	must(t, s.Close())
	s.within("start", 2*deltas+40, func() { s.open(); must(t, s.Get("1").ReadAt(make([]byte, blockSize), 0)) })
	s.within("reads", len(first)*11/10, func() { s.checkOldest(first) })
	s.within("changes", len(first)/10, func() {
		var changed []int64
		must(t, Changes(t.Context(), s.Get("1"), func(off, length int64) error {
			for end := off + length; off < end; off += blockSize {
				changed = append(changed, off)
			}
			return nil
		}))
		if !slices.Equal(changed, slices.Sorted(maps.Keys(first))) {
			t.Errorf("%d changed blocks are not the %d saved ones", len(changed), len(first))
		}
	})
	s.within("merge", 6*blocks, func() { must(t, s.Delete("50")); s.awaitMerge() })
	s.checkOldest(first)
}

// A store of version 0.4 opens without reading its tables.
func TestStartWithLargeTables(t *testing.T) {
	s := newLargeStore(t, largeSize, largeSize)
	s.format = tableFormat
	first := s.scatter(4, 10)
	must(t, s.Close())
	s.within("start", 12, s.open)
	s.checkOldest(first)
	if s.Get("1").Info().Bytes < 20*blockSize {
		t.Errorf("10 blocks and their pages of the map count as %d bytes", s.Get("1").Info().Bytes)
	}
}

// Periods of version 0.4 list their changes with a few reads for each one, and take the merge of a long TRIM by pages.
func TestCostOfTables(t *testing.T) {
	s := newLargeStore(t, 8<<30, 8<<30)
	s.format = tableFormat
	first := s.scatter(30, 50)
	s.within("changes", 30*largeSize/regionSize/blockSize*11/10+10*len(first), func() {
		must(t, Changes(t.Context(), s.Get("1"), func(_, _ int64) error { return nil }))
	})
	s.format = listFormat
	s.delta(largeSize-s.holes, s.holes)
	s.within("merge", 3000, func() { must(t, s.Delete("31")); s.awaitMerge() })
	s.checkOldest(first)
}

// A TRIM needs room only for the data in its range, and passes known holes in one step. So do its later users.
func TestTrimOfTerabytes(t *testing.T) {
	const data, unknown = 4 * blockSize, 1100 << 20
	s := newLargeStore(t, data, unknown)
	snap := s.delta(0)
	s.within("TRIM", 12, func() { s.delta(largeSize, 0) })
	if s.diskBytes.Load() != unknown || s.space() > 12*blockSize {
		t.Errorf("it has read %d bytes, and the store takes %d", s.diskBytes.Load(), s.space())
	}
	s.holes = largeSize
	s.within("merge and extents", 10, func() {
		must(t, s.Delete("2"))
		s.awaitMerge()
		if n, zero, err := snap.Extent(data, largeSize); n != largeSize-data || !zero || err != nil {
			t.Errorf("the extent after the data has %d bytes, zero: %v, %v", n, zero, err)
		}
	})
	s.checkOldest(map[int64]uint64{0: 2, data - blockSize: 2})
}

// A TRIM that has to read terabytes lets the user delete the snapshot, and ends then.
func TestLongSaveCanBeGivenUp(t *testing.T) {
	s := newLargeStore(t, 0, largeSize)
	s.delta(0)
	var deleting sync.WaitGroup
	deleting.Go(func() {
		testutil.WaitFor(t, testutil.Timeout, "the first read", func() bool { return s.diskBytes.Load() > 0 })
		must(t, s.Delete("1"))
	})
	must(t, s.Save(t.Context(), maps.All(map[int64]int64{0: 256 << 30})))
	deleting.Wait()
	if s.diskBytes.Load() == 256<<30 {
		t.Error("the deletion has waited for the whole TRIM")
	}
}

// No snapshot depends on the files of the index.
func TestIndexIsBuiltAgain(t *testing.T) {
	s := newLargeStore(t, largeSize, largeSize)
	first := s.scatter(20, 150)
	for _, damage := range []func(path string) error{
		os.Remove,
		func(path string) error { return os.Truncate(path, 2*blockSize) },
		func(path string) error {
			b, _ := os.ReadFile(path)
			clear(b[3*blockSize : 4*blockSize])
			return os.WriteFile(path, b, 0o600)
		},
	} {
		must(t, s.Close())
		files, _ := filepath.Glob(s.dir + "/*.index")
		must(t, damage(files[0]))
		s.open()
		s.checkOldest(first)
	}
}

// Memory does not grow with what is saved.
func TestMemoryOfManyEntries(t *testing.T) {
	testutil.Long(t)
	const entries, most = 1 << 20, 8 << 20
	s := newLargeStore(t, 0, 0)
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before, snap := heap(), s.delta(0)
	must(t, s.Save(t.Context(), func(yield func(int64, int64) bool) {
		for i := int64(1); i <= entries && yield(i*regionSize, 2*blockSize); i++ {
			if i%(entries/8) == 0 && heap() > before+most {
				t.Errorf("the heap has grown from %d to %d bytes", before, heap())
			}
		}
	}))
	if info := snap.Info(); info.Ended != "" || info.Bytes < entries*recordSize {
		t.Errorf("afterwards: %+v", info)
	}
}

// FuzzDelta overwrites a part of the file of a delta. Its snapshot is exact, or gives errors.
func FuzzDelta(f *testing.F) {
	for _, off := range []uint32{8, tagAt, stateAt, stateAt + 8, listStart, blockSize - recordSize, 201*blockSize + pageStart} {
		f.Add(off, []byte{0xff, 1})
		f.Add(off, make([]byte, 512))
	}
	f.Fuzz(func(t *testing.T, off uint32, damage []byte) {
		w := newWorld(t, 1)
		w.overwrite(0, 200)
		snap, want := w.take(Spec{Name: "a"})
		w.overwrite(0, 200)
		_, err := snap.own.file.WriteAt(damage, int64(off)%snap.own.length())
		must(t, err)
		w.reopen()
		if got, err := readAll(w.Get("a")); err == nil && !slices.Equal(got, want) {
			t.Error("the snapshot has wrong data")
		}
	})
}
