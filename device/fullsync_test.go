package device

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/nbd"
	"mars/internal/format/blockquery"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// engineSource is the SyncSource of a sync target: it reads from the engine of a primary.
type engineSource struct {
	e        *Engine
	read     atomic.Int64 // bytes
	digested atomic.Int64
	old      bool            // like an old release it ignores the key of digests
	hook     func(off int64) // runs after each read, before the answer is returned
}

func (s *engineSource) Digests(ctx context.Context, key []byte, off, length, chunk int64) ([][32]byte, logfile.Position, error) {
	var sums [][32]byte
	var end logfile.Position
	for at := off; at < off+length; at += chunk {
		n := min(chunk, off+length-at)
		empty, now, err := s.e.EmptyStable(ctx, at, n)
		if err == nil && empty {
			sums, end = append(sums, [32]byte{}), now
			continue
		}
		p := make([]byte, n)
		if end, err = s.e.ReadStable(ctx, p, at); err != nil {
			return nil, end, err
		}
		if s.old {
			key = nil
		}
		sum, err := ChunkSum(key, p)
		if err != nil {
			return nil, end, err
		}
		sums = append(sums, sum)
		s.digested.Add(int64(len(p)))
	}
	if s.hook != nil {
		s.hook(off)
	}
	return sums, end, nil
}

func (s *engineSource) Read(ctx context.Context, off int64, p []byte) (logfile.Position, error) {
	end, err := s.e.ReadStable(ctx, p, off)
	s.read.Add(int64(len(p)))
	if s.hook != nil {
		s.hook(off)
	}
	return end, err
}

// A full sync of a target from an idle source copies only the chunks that differ.
func TestSyncCopiesDifferences(t *testing.T) {
	const size = 5<<20 + 12<<10 // with a short last chunk
	r := rand.New(rand.NewPCG(1, 1))
	base := make([]byte, size)
	fill(r, base)
	clear(base[2<<20 : 4<<20])
	src := newWorld(t, 1, size, base, nil)
	src.primary()
	for _, c := range []struct {
		name  string
		local func() []byte
		read  [2]int64
		old   bool
	}{
		{"identical", func() []byte { return bytes.Clone(base) }, [2]int64{0, 0}, false},
		{"identical, older source", func() []byte { return bytes.Clone(base) }, [2]int64{0, 0}, true},
		{"one byte", func() []byte {
			p := bytes.Clone(base)
			p[4<<20+100] ^= 1
			return p
		}, [2]int64{1, 64 << 10}, false},
		{"last byte", func() []byte {
			p := bytes.Clone(base)
			p[size-1] ^= 1
			return p
		}, [2]int64{1, 64 << 10}, false},
		{"garbage where zeros belong", func() []byte {
			p := bytes.Clone(base)
			fill(r, p[2<<20:3<<20])
			return p
		}, [2]int64{0, 0}, false},
		{"empty", func() []byte { return make([]byte, size) }, [2]int64{3 << 20, size - 1<<20}, false},
		{"all different", func() []byte { return bytes.Repeat([]byte{3}, size) }, [2]int64{3 << 20, size - 1<<20}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 1, size, c.local(), func(c *EngineConfig) { c.Host = "b" })
			s := &engineSource{e: src.e, old: c.old}
			var done, same, different int64
			end, err := w.e.FullSync(context.Background(), asked(s), nil, 0, size, func(p SyncProgress) { done, same, different = p.Done, p.Same, p.Different })
			must(t, err)
			if done != size || same+different != size {
				t.Errorf("done %d, same %d, different %d of %d", done, same, different, size)
			}
			if n := s.read.Load(); n < c.read[0] || n > c.read[1] {
				t.Errorf("%d bytes were read from the source, want %d to %d", n, c.read[0], c.read[1])
			}
			if end != src.e.Status().IngestEnd {
				t.Errorf("the sync ends at %v, the source is at %v", end, src.e.Status().IngestEnd)
			}
			// What the progress callback has reported as done survives a power cut.
			disk, err := w.fs.Crash(crashfs.LoseAll, r).ReadFile(diskPath)
			must(t, err)
			must(t, diff(disk, base))
		})
	}
}

// syncRace copies a disk with wrong content from a source while the source is written, and the target fetches and
// replays its log. It returns an error if the disks differ afterwards.
func syncRace(t testing.TB, seed uint64) error {
	const size = 1 << 20
	r := rand.New(rand.NewPCG(seed, 23))
	base := make([]byte, size)
	fill(r, base)
	src := newWorld(t, seed, size, base, nil)
	src.primary()
	w := newWorld(t, seed, size, bytes.Repeat([]byte{5}, size), func(c *EngineConfig) { c.Host = "b" })
	must(t, w.e.SetReplay(context.Background(), true))

	log := src.e.Status().Current
	var fetched int64
	var mu sync.Mutex
	fetch := func() { // fetches the log up to its durable end
		mu.Lock()
		defer mu.Unlock()
		durable, err := src.chain.Durable(log)
		must(t, err)
		if p := make([]byte, durable-fetched); len(p) > 0 {
			_, err := src.chain.ReadAt(log, p, fetched)
			must(t, err)
			w.feed(log, fetched, p)
			fetched = durable
		}
	}
	put := func(op nbd.Op) {
		must(t, src.e.Submit([]nbd.Op{op}))
		must(t, src.flush())
		fetch()
	}
	for range 10 {
		put(randomOp(r, size, 32<<10, 512))
	}
	s := &engineSource{e: src.e}
	// The source has answered. Before the answer arrives, the target replays newer writes to the same chunk. The answer
	// is then outdated.
	var hooks atomic.Int32
	var hmu sync.Mutex
	s.hook = func(off int64) {
		hmu.Lock()
		defer hmu.Unlock()
		if hooks.Add(1) > 60 {
			return
		}
		for range 3 {
			op := write(max(0, min(off+512*r.Int64N(256), size-512)), byte(r.IntN(256)), 512)
			put(op)
		}
		end := src.e.Status().IngestEnd
		if r.IntN(2) == 0 {
			testutil.WaitFor(t, testutil.Timeout, "overtaking write on the disk", func() bool {
				applied, _ := w.e.wb.Position()
				return applied == end || (w.e.idx.End() == end && r.IntN(3) == 0)
			})
		}
	}
	end, err := w.e.FullSync(context.Background(), asked([]blockquery.RangeSource{s, &lineSource{engineSource: s}}[seed%2]), nil, 0, size, func(SyncProgress) {})
	if err != nil {
		return err
	}
	must(t, src.flush())
	fetch()
	w.until("replay beyond the end of the sync", func(s Status) bool {
		return s.IngestEnd.Offset >= end.Offset && s.IngestEnd == src.e.Status().IngestEnd
	})
	w.pause()
	if _, zero := w.knownEmpty(); !zero {
		t.Error("a block with data counts as empty")
	}
	return diff(w.diskContent(), src.content())
}

// A full sync gives the content of the source although the source is written, and the target replays its log, during
// the copy.
func TestSyncWhileReplaying(t *testing.T) {
	seed := testutil.Seed(t)
	for round := range uint64(4) {
		if err := syncRace(t, seed+round); err != nil {
			t.Fatalf("seed %d: target differs from the source: %v", seed+round, err)
		}
	}
}

// syncWhileReplayingMutants: if full sync ignores the marks of replay and writeback, it overwrites newer writes.
var syncWhileReplayingMutants = mutants.Group{
	Run:   "TestSyncWhileReplaying$",
	Flags: []string{"-test.count=5"},
	Mutants: []mutants.Mutant{
		{Name: "a sync overwrites newer writes", In: "disk.Chunk.beginWrite", Old: "if !touched {", New: "if !touched || true {"},
	},
}

// syncHotBlock runs a full sync from a source that writes to one block during each request. A request takes so long
// that writeback writes the records of the one before. The sync has to end while the source writes. prepare gets the
// target first. It needs fake time.
func syncHotBlock(t *testing.T, prepare func(target *world)) (src, w *world, err error) {
	const size, maxRequests = 64 << 10, 20
	src = newWorld(t, 3, size, nil, nil)
	src.primary()
	w = newWorld(t, 3, size, bytes.Repeat([]byte{5}, size), func(c *EngineConfig) { c.Host = "b" })
	must(t, w.e.SetReplay(t.Context(), true))
	prepare(w)
	log := src.e.Status().Current
	var fetched, overtaken int64
	requests := 0
	s := &engineSource{e: src.e}
	s.hook = func(int64) {
		requests++
		if requests > maxRequests {
			t.Errorf("the sync has not ended after %d requests", maxRequests)
			return
		}
		time.Sleep(time.Second) // the round trip
		must(t, src.e.Submit([]nbd.Op{write(0, byte(requests), 512)}))
		must(t, src.flush())
		durable, err := src.chain.Durable(log)
		must(t, err)
		p := make([]byte, durable-fetched)
		_, err = src.chain.ReadAt(log, p, fetched)
		must(t, err)
		w.feed(log, fetched, p)
		fetched = durable
		if s.read.Load() == size { // the request for the data
			overtaken = durable
		}
		synctest.Wait() // replay has taken the record
	}
	end, err := w.e.FullSync(t.Context(), asked(s), nil, 0, size, func(SyncProgress) {})
	if err == nil && end.Offset < overtaken {
		t.Errorf("the sync ends at %v, but has left a block to the record before %d", end, overtaken)
	}
	w.until("replay has the whole log", func(s Status) bool { return s.IngestEnd.Offset == fetched })
	return src, w, err
}

// TestSyncEnds: FullSync ends although replay or writeback touches a chunk during each request.
func TestSyncEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src, w, err := syncHotBlock(t, func(*world) {})
		must(t, err)
		w.pause()
		must(t, diff(w.diskContent(), src.content()))
	})
}

// TestSyncEndsWhenWritebackFails: writeback that fails touches its chunks again and again. FullSync then returns the
// error of the disk, and does not keep replay waiting.
func TestSyncEndsWhenWritebackFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, err := syncHotBlock(t, func(w *world) {
			w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Err: syscall.EIO})
		})
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("the sync ends with %v, want the error of the disk", err)
		}
	})
}

// When the flush of the disk fails, the data since the last flush is written again: reading it back would find the
// right content in the page cache, but it may not be on the disk.
func TestSyncFlushError(t *testing.T) {
	const size = 256 << 10
	r := rand.New(rand.NewPCG(4, 4))
	base := make([]byte, size)
	fill(r, base)
	src := newWorld(t, 4, size, base, nil)
	src.primary()
	w := newWorld(t, 4, size, nil, func(c *EngineConfig) { c.Host = "b" })
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: diskPath, Count: 2, Err: syscall.EIO})
	var calls int
	_, err := w.e.FullSync(context.Background(), asked(&engineSource{e: src.e}), nil, 0, size, func(SyncProgress) { calls++ })
	must(t, err)
	if calls != 1 {
		t.Errorf("%d progress calls, want 1", calls)
	}
	disk, err := w.fs.Crash(crashfs.LoseAll, r).ReadFile(diskPath)
	must(t, err)
	must(t, diff(disk, base))
	// If the disk keeps failing, the sync ends with an error.
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: diskPath, Err: syscall.EIO})
	_, err = w.e.FullSync(context.Background(), asked(&engineSource{e: src.e}), nil, 0, size, func(SyncProgress) { t.Error("progress was reported although the disk cannot be flushed") })
	wantErr(t, err, syscall.EIO, "flush disk")
}

// brokenSource returns a fixed number of digests, and an error.
type brokenSource struct {
	engineSource
	sums int
	err  error
}

func (s *brokenSource) Digests(ctx context.Context, key []byte, off, length, chunk int64) ([][32]byte, logfile.Position, error) {
	return make([][32]byte, s.sums), logfile.Position{}, s.err
}

// FullSync refuses a wrong number of digests and a range outside the device, and returns the errors of the source and
// of the context.
func TestSyncRefusals(t *testing.T) {
	const size = 128 << 10
	w := newWorld(t, 5, size, nil, nil)
	none := func(SyncProgress) { t.Error("progress") }
	broken := errors.New("connection lost")
	_, err := w.e.FullSync(context.Background(), asked(&brokenSource{err: broken}), nil, 0, size, none)
	wantErr(t, err, broken, "sync resource r")
	_, err = w.e.FullSync(context.Background(), asked(&brokenSource{sums: 7}), nil, 0, size, none)
	wantErr(t, err, nil, "7 digests for 2 chunks")
	for _, c := range [][2]int64{{-1, size}, {0, size + 1}, {size, 1}} {
		_, err = w.e.FullSync(context.Background(), asked(&brokenSource{}), nil, c[0], c[1], none)
		wantErr(t, err, syscall.EINVAL, "range")
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(broken)
	_, err = w.e.FullSync(ctx, asked(&engineSource{e: w.e}), nil, 0, size, none)
	wantErr(t, err, broken, "")
	// With nothing left to copy the position of the source is still returned.
	w.primary()
	end, err := w.e.FullSync(context.Background(), asked(&engineSource{e: w.e}), nil, size, size, none)
	must(t, err)
	if end != w.e.Status().IngestEnd {
		t.Errorf("the sync ends at %v, want the end of the source's log", end)
	}
}

// A sync is interrupted, and then a flush by another user of the disk fails and loses its data. The next sync writes
// that data again, although reading it back from the page cache would find the right content.
func TestSyncInterruptedBeforeLoss(t *testing.T) { synctest.Test(t, testSyncInterruptedBeforeLoss) }

func testSyncInterruptedBeforeLoss(t *testing.T) {
	const size = 4 << 20
	r := rand.New(rand.NewPCG(5, 5))
	base := make([]byte, size)
	fill(r, base)
	src := newWorld(t, 5, size, base, nil)
	src.primary()
	w := newWorld(t, 5, size, nil, func(c *EngineConfig) { c.Host = "b" })
	ctx, cancel := context.WithCancel(context.Background())
	s := &engineSource{e: src.e}
	s.hook = func(off int64) {
		if off >= size/2 {
			testutil.WaitFor(t, testutil.Timeout, "the first half", func() bool { return w.e.Status().Counters.SyncDifferent >= size/2 })
			cancel()
		}
	}
	if _, err := w.e.FullSync(ctx, asked(s), nil, 0, size, func(SyncProgress) { t.Error("progress") }); err == nil {
		t.Fatal("FullSync returned no error after it was cancelled")
	}
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: diskPath, Count: 1, Err: syscall.EIO})
	if err := w.e.disk.Flush(); err == nil {
		t.Fatal("Flush returned no error")
	}
	_, err := w.e.FullSync(context.Background(), asked(&engineSource{e: src.e}), nil, 0, size, func(SyncProgress) {})
	must(t, err)
	disk, err := w.fs.Crash(crashfs.LoseAll, r).ReadFile(diskPath)
	must(t, err)
	must(t, diff(disk, base))
}

// zeroSource is an engineSource that can also report ranges of zeros.
type zeroSource struct {
	engineSource
	requests atomic.Int64 // number of requests for digests
}

func (s *zeroSource) Digests(ctx context.Context, key []byte, off, length, chunk int64) ([][32]byte, logfile.Position, error) {
	s.requests.Add(1)
	return s.engineSource.Digests(ctx, key, off, length, chunk)
}

func (s *zeroSource) Zeros(ctx context.Context, off, length int64) (int64, logfile.Position, error) {
	return s.e.ZerosStable(ctx, off, length)
}

// Holes of sparse disks are read on neither side, however large the devices are. A source that reports ranges of zeros
// gets requests for digests only for the rest.
func TestSyncSkipsHoles(t *testing.T) {
	size := testutil.ByTier[int64](8<<30, 64<<30, 64<<30)
	primary, _ := fileEngine(t, size, nil)
	must(t, primary.Submit(ops(nbd.Op{Off: 7 << 30, Data: bytes.Repeat([]byte{7}, 8192)}, nbd.Op{Off: 1 << 30, Len: 1 << 20, Kind: nbd.OpTrim},
		nbd.Op{Off: size - 4096, Data: bytes.Repeat([]byte{8}, 4096)})))
	for _, finds := range []bool{false, true} {
		src := &zeroSource{engineSource: engineSource{e: primary}}
		w := newFileWorld(t, size, logfile.Position{Log: name(1, "a")}, func(c *EngineConfig) { c.Host = "b" })
		_, err := w.disk.WriteAt(bytes.Repeat([]byte{9}, 4096), 5<<30)
		must(t, err)
		from := blockquery.RangeSource(&src.engineSource)
		if finds {
			from = src
		}
		var done int64
		_, err = w.e.FullSync(context.Background(), asked(from), nil, 0, size, func(p SyncProgress) { done = p.Done })
		must(t, err)
		if c := w.e.Status().Counters; done != size || c.SyncSame+c.SyncDifferent != size {
			t.Errorf("done %d, same %d, different %d of %d", done, c.SyncSame, c.SyncDifferent, size)
		}
		if n := src.digested.Load() + src.read.Load(); n > 8<<20 {
			t.Errorf("%d bytes of the source were read, want at most 8 MiB", n)
		}
		if n := src.requests.Load(); finds && (n == 0 || n > 50) {
			t.Errorf("%d requests for digests, want 1 to 50", n)
		}
		if n := w.e.Status().Counters.SyncDifferent; n > 1<<20 {
			t.Errorf("%d bytes were different, want at most 1 MiB", n)
		}
		for off, want := range map[int64]byte{7 << 30: 7, 5 << 30: 0, size - 4096: 8} {
			got := make([]byte, 4096)
			_, err := w.disk.ReadAt(got, off)
			must(t, err)
			if got[0] != want || got[4095] != want {
				t.Errorf("byte at %d is %d, want %d", off, got[0], want)
			}
		}
	}
}

// asked returns a source of the tests in the form that FullSync takes.
func asked(src blockquery.RangeSource) SyncSource {
	if direct, ok := src.(SyncSource); ok {
		return direct
	}
	return &blockquery.ByRange{RangeSource: src}
}
