package disk

import (
	"bytes"
	"cmp"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"mars/internal/storage/snapshot"
	"mars/internal/sys/pagecache"
	"mars/internal/testkit/testutil"
)

// cycleOnFile returns a cycle on a new disk in dir. budget is the limit of the page cache; 0: none.
func cycleOnFile(t *testing.T, dir string, size, budget int64) (Cycle, *Disk) {
	path := filepath.Join(dir, "disk")
	must(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)))
	d := openDisk(t, path)
	d.LimitCache(pagecache.New(budget))
	return Cycle{&Writer{dev: d}}, d
}

func readsAs(d *Disk, want []byte, off int64) error {
	got := make([]byte, len(want))
	_, err := d.ReadAt(got, off)
	return cmp.Or(err, diff(got, want))
}

// Only a large, aligned run bypasses the page cache, and only if that is limited.
func TestDirectWriteback(t *testing.T) {
	const large, limit = minDirectWrite, pagecache.MinLimit
	data := snapshot.AlignedBuffer(large + directAlign)
	fill(rand.New(rand.NewPCG(1, 1)), data)
	for name, c := range map[string]struct {
		run         []byte
		off, budget int64
		cached      bool
	}{
		"large":            {data[:large], directAlign, limit, false},
		"small":            {data[:large-directAlign], 0, limit, true},
		"no limit":         {data, 0, 0, true},
		"unaligned offset": {data, 512, limit, true},
		"unaligned length": {data[:large+512], 0, limit, true},
		"unaligned memory": {data[1:][:large], 0, limit, true},
	} {
		t.Run(name, func(t *testing.T) {
			cycle, d := cycleOnFile(t, t.TempDir(), 2*large, c.budget)
			if !d.first.gainsDirect || d.first.direct.open(d.first.fd) == nil {
				testutil.Skip(t, "the file system gets no direct writes")
			}
			must(t, errors.Join(testutil.DropCached(d.Path()), cycle.Write(c.run, c.off)))
			if n := testutil.Cached(t, d.Path()); (n > 0) != c.cached {
				t.Errorf("%d bytes are cached", n)
			}
			must(t, readsAs(d, c.run, c.off))
			wantErr(t, cycle.Write(c.run, 2*large), syscall.ENOSPC, "beyond its end")
		})
	}
}

// Large and small runs lie side by side, while a reader fills the page cache. No outdated page stays or reaches the disk.
func TestDirectBesideCachedWrites(t *testing.T) {
	const pair, size = minDirectWrite + directAlign, 3 * (minDirectWrite + directAlign)
	cycle, d := cycleOnFile(t, t.TempDir(), size, pagecache.MinLimit)
	want, rounds := snapshot.AlignedBuffer(size), testutil.ByTier(4, 40, 250)
	var wg sync.WaitGroup
	for round := range rounds {
		copy(want, bytes.Repeat([]byte{byte(round + 1)}, size))
		for start := int64(0); start < size; start += pair {
			for off, length := range map[int64]int{start: minDirectWrite, start + minDirectWrite: directAlign} {
				wg.Go(func() {
					run := want[off:][:length]
					if err := errors.Join(cycle.Write(run, off), readsAs(d, run, off)); err != nil {
						t.Errorf("round %d, at %d: %v", round, off, err)
					}
				})
			}
			wg.Go(func() { d.ReadAt(make([]byte, pair), start) })
		}
		wg.Wait()
		must(t, readsAs(d, want, 0))
	}
	must(t, errors.Join(d.Flush(), testutil.DropCached(d.Path()), readsAs(d, want, 0)))
}

// Writes of one kind run together, and never beside one of the other kind.
func TestWriteLock(t *testing.T) {
	var g writeKindLock
	g.enter(directWrite)
	g.enter(directWrite)
	g.leave()
	g.leave()
	running := map[writeKind]*atomic.Int32{cachedWrite: {}, directWrite: {}}
	var wg sync.WaitGroup
	for _, kind := range []writeKind{cachedWrite, directWrite, cachedWrite, directWrite} {
		wg.Go(func() {
			for i := 0; i < 200 && !t.Failed(); i++ {
				g.enter(kind)
				running[kind].Add(1)
				runtime.Gosched()
				if running[!kind].Load() > 0 {
					t.Error("both kinds run")
				}
				running[kind].Add(-1)
				g.leave()
			}
		})
	}
	wg.Wait()
}

// A disk on tmpfs never has to wait.
func TestTryReadOnTmpfs(t *testing.T) {
	cycle, d := cycleOnFile(t, testutil.Tmpfs(t), minSize, 0)
	must(t, cycle.Write([]byte{1}, 1))
	if got := make([]byte, 2); !d.TryReadAt(got, 0) || got[1] != 1 {
		t.Errorf("TryReadAt has refused, or has read %v", got)
	}
}
