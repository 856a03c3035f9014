package device

import (
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/internal/writeback"
	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
)

// slowDisk lets the disk carry out one write at a time, each of which takes that long, and calls wrote after each.
func (w *world) slowDisk(each time.Duration, wrote func()) {
	head := make(chan struct{}, 1)
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Delay: func(crashfs.Op) {
		head <- struct{}{}
		time.Sleep(each)
		<-head
		wrote()
	}})
}

// write4k writes one random block of 4 KiB.
func (w *world) write4k(r *rand.Rand) error {
	return w.e.Submit([]nbd.Op{{Kind: nbd.OpWrite, Off: r.Int64N(w.size/4096) * 4096, Len: 4096, Data: make([]byte, 4096)}})
}

// overload lets eight clients write as fast as possible for the given time, to a disk that needs 10 ms for a write.
// share is the number of accepted writes per write that the disk can do, worst the longest wait of a client. Without
// paced, clients are not throttled.
func overload(t *testing.T, paced bool, length time.Duration) (share float64, worst time.Duration) {
	const each = 10 * time.Millisecond
	w := newWorld(t, 1, 128<<20, nil, func(c *EngineConfig) {
		c.IndexLimit, c.WritebackAge, c.SyncInterval = 2048, 2*time.Second, 20*time.Millisecond
	})
	if !paced {
		w.e.idx.ThrottleStart = math.MaxInt64
	}
	w.primary()
	w.slowDisk(each, func() {})
	var wrote atomic.Int64
	var mu sync.Mutex
	start := time.Now()
	warm, end := start.Add(length/4), start.Add(length)
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(7, uint64(i)))
			for began := time.Now(); began.Before(end); began = time.Now() {
				if err := w.write4k(r); err != nil {
					t.Error(err)
					return
				}
				if began.After(warm) {
					wrote.Add(1)
				}
				mu.Lock()
				worst = max(worst, time.Since(began))
				mu.Unlock()
				time.Sleep(time.Millisecond) // time between two requests of a client
			}
		})
	}
	wg.Wait()
	share = float64(wrote.Load()) / (float64(end.Sub(warm)) / float64(each))
	t.Logf("%.2f accepted writes per write that the disk can do, longest wait %v", share, worst)
	return share, worst
}

// With more writes than the disk can take, no client waits for long, and the disk is fully used.
func TestOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		share, worst := overload(t, true, time.Minute)
		if worst > time.Second {
			t.Errorf("a write waited %v, want at most 1 s", worst)
		}
		if share < 0.9 {
			t.Errorf("%.2f accepted writes per write that the disk can do, want at least 0.9", share)
		}
	})
}

// Negative control for TestOverload: without throttling some writes wait for long.
func TestOverloadMutant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if _, worst := overload(t, false, 40*time.Second); worst < time.Second {
			t.Errorf("without throttling the longest wait is %v, want more than 1 s", worst)
		}
	})
}

// Writeback is spread evenly while clients write.
func TestWritebackSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2, 64<<20, nil, func(c *EngineConfig) { c.WritebackAge, c.SyncInterval = 2*time.Second, 20*time.Millisecond })
		w.primary()
		start := time.Now()
		var mu sync.Mutex
		per := make(map[time.Duration]int) // writes to the disk in each 0.1 s
		w.slowDisk(10*time.Microsecond, func() {
			mu.Lock()
			per[time.Since(start)/(100*time.Millisecond)]++
			mu.Unlock()
		})
		r := rand.New(rand.NewPCG(7, 7))
		for range 2000 {
			must(t, w.write4k(r))
			time.Sleep(10 * time.Millisecond)
		}
		sum, most := 0, 0
		mu.Lock()
		defer mu.Unlock()
		for _, n := range per {
			sum += n
			most = max(most, n)
		}
		t.Logf("%d writes to the disk in 20 s, at most %d in 0.1 s", sum, most)
		if sum < 1500 { // the last 2 s are not written back yet, and adjacent blocks are written together
			t.Errorf("%d of 2000 writes reached the disk in 20 s", sum)
		}
		if most > 40 { // without the spreading a writeback cycle has 200 at once
			t.Errorf("%d writes to the disk in 0.1 s, want at most 40", most)
		}
	})
}

// The more extents a loaded primary has to write back, the longer it waits, so that overwritten data is never written.
func TestWritebackWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const blocks = 2 * writeback.CheapExtents
		w := newWorld(t, 4, blocks*4096, nil, func(c *EngineConfig) { c.WritebackAge, c.SyncInterval = 2*time.Second, 20*time.Millisecond })
		w.primary()
		start, first := time.Now(), w.e.idx.End()
		ops := make([]nbd.Op, 512)
		for i := 0; time.Since(start) < 10*time.Second; i++ {
			for j := range ops {
				ops[j] = nbd.Op{Kind: nbd.OpWrite, Off: int64((i*len(ops)+j)*3%blocks) * 4096, Len: 4096, Data: make([]byte, 4096)}
			}
			must(t, w.e.Submit(ops))
			time.Sleep(100 * time.Millisecond)
			if pos, _ := w.jour.get(); pos != first {
				break
			}
		}
		if after := time.Since(start); after < 4*time.Second || after > 8*time.Second { // twice WritebackAge, plus the time that the writeback takes
			t.Errorf("the disk was written after %v, want 4 to 8 s", after)
		}
	})
}

// When clients stop writing, writeback starts after a second, without waiting for WritebackAge.
func TestWritebackIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 1<<20, nil, func(c *EngineConfig) { c.WritebackAge, c.SyncInterval = 10*time.Second, 20*time.Millisecond })
		w.primary()
		must(t, w.write4k(rand.New(rand.NewPCG(7, 7))))
		end := w.e.idx.End()
		time.Sleep(900 * time.Millisecond)
		if pos, _ := w.jour.get(); pos == end {
			t.Error("written back less than a second after the last write")
		}
		time.Sleep(200 * time.Millisecond)
		if pos, _ := w.jour.get(); pos != end {
			t.Errorf("position %v a second after the last write, which ended at %v", pos, end)
		}
	})
}

// A client whose write takes longer than a pause is not idle, so its writes do not get a writeback cycle each.
func TestLongWriteIsNoPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 1<<20, nil, func(c *EngineConfig) { c.WritebackAge = 10 * time.Second })
		w.primary()
		synctest.Wait()
		before := w.e.rep.Counters.Cycles.Load()
		w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Delay: func(op crashfs.Op) {
			if op.Path != diskPath {
				time.Sleep(1700 * time.Millisecond)
			}
		}})
		r := rand.New(rand.NewPCG(7, 7))
		for range 5 {
			must(t, w.write4k(r))
		}
		if n := w.e.rep.Counters.Cycles.Load() - before; n != 0 {
			t.Errorf("%d cycles before WritebackAge, while the client was writing", n)
		}
	})
}

// StartWritebackIfIdle leaves a client that still writes alone, and writes back once the client has stopped.
func TestStartWritebackIfIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1<<20, nil, func(c *EngineConfig) { c.WritebackAge = time.Hour })
		w.primary()
		r := rand.New(rand.NewPCG(7, 1))
		dirtyAfter := func(pause time.Duration) bool {
			if err := w.write4k(r); err != nil {
				t.Fatal(err)
			}
			time.Sleep(pause)
			w.e.StartWritebackIfIdle()
			time.Sleep(time.Second)
			return w.e.Status().LogBacklog > 0
		}
		if !dirtyAfter(writeback.MinIdle / 2) {
			t.Error("writeback has started right after a write")
		}
		if dirtyAfter(writeback.MinIdle) {
			t.Error("writeback has not started after a pause")
		}
	})
}
