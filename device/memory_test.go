package device

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mars/bench/spindle"
	"mars/device/nbd"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// gate is a file layer on which writes and syncs block while it is shut.
type gate struct {
	vfs.FS
	shut atomic.Bool
	open chan struct{} // closed when the gate opens
}

func (g *gate) pass() {
	if g.shut.Load() {
		<-g.open
	}
}

type gateFile struct {
	vfs.File
	g *gate
}

func (g *gate) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := g.FS.OpenFile(name, flag, perm)
	return gateFile{f, g}, err
}

func (f gateFile) WriteAt(p []byte, off int64) (int, error) {
	f.g.pass()
	return f.File.WriteAt(p, off)
}

func (f gateFile) Datasync() error {
	f.g.pass()
	return f.File.Datasync()
}

// resident returns VmRSS of this process, in bytes.
func resident(tb testing.TB) int64 {
	b, err := os.ReadFile("/proc/self/status")
	must(tb, err)
	_, rest, _ := strings.Cut(string(b), "VmRSS:")
	kb, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
	must(tb, err)
	return kb << 10
}

// TestMemoryBound fills the index with 4 KiB extents while the disk blocks, and checks the memory per extent. By
// default writers slow down at 1 GiB, in the tier soak at 100 GiB. No content of a file is in the heap, so only the
// engine's own memory counts. Writers are slowed down from extent.ThrottleStartPercent on, then wait without an error, and
// continue when the disk does.
func TestMemoryBound(t *testing.T) {
	testutil.Long(t)
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // as in marsd, whatever GOGC is
	limit := 1 << 20
	if testutil.CurrentTier() == testutil.TierSoak {
		limit = 100 / extent.ThrottleStartPercent * 100 << 30 / 4096
	}
	const perExtent = 72 // bytes of live heap; the heap as a whole may take ExtentBytes for each extent of the limit
	const size = 16 << 40
	null := spindle.NewNull()
	null.AddFile("/disk", 0, size)
	must(t, null.Mkdir("/log", 0o700))
	g := &gate{FS: null, open: make(chan struct{})}
	disk, err := OpenDisk(g, "/disk")
	must(t, err)
	chain, err := logfile.OpenChain(&packedLogs{FS: null, dir: t.TempDir()}, "/log")
	must(t, err)
	from := logfile.Position{Log: name(1, "a")}
	cfg := EngineConfig{Resource: "r", Host: "a", Disk: disk, Chain: chain, Size: size, Positions: &memCheckpointer{pos: from},
		Log: slog.New(slog.DiscardHandler), IndexLimit: limit, WritebackAge: time.Hour, WritebackBytes: 1 << 40, CloseTimeout: time.Hour}
	e, err := OpenEngine(context.Background(), cfg, from, 0)
	must(t, err)
	defer func() { must(t, e.Close()); must(t, chain.Close()); must(t, disk.Close()) }()
	_, _, err = e.Recover(context.Background(), false)
	must(t, err)
	must(t, e.StartLogging(from.Log))
	g.shut.Store(true)

	debug.FreeOSMemory()
	before := resident(t)
	var start runtime.MemStats // includes what earlier tests have left
	runtime.ReadMemStats(&start)
	stop := make(chan struct{})
	var acked atomic.Int64
	var wg sync.WaitGroup
	const writers = 4
	for i := range writers {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(i), 9))
			p := make([]byte, 4096)
			ops := make([]nbd.Op, 64)
			for {
				select {
				case <-stop:
					return
				default:
				}
				for k := range ops {
					ops[k] = nbd.Op{Off: r.Int64N(size/4096) * 4096, Len: 4096, Data: p}
				}
				if err := e.Submit(ops); err != nil {
					t.Error(err) // a writer may wait, but must not fail
					return
				}
				acked.Add(int64(len(ops)))
			}
		})
	}
	// The disk blocks, so in the end every writer waits.
	testutil.WaitFor(t, 10*time.Minute, "all writers wait", func() bool { return e.idx.Waiters() == writers })
	held := int64(e.Status().Extents)
	grown := resident(t) - before
	var ms runtime.MemStats
	runtime.ReadMemStats(&ms)
	heap := int64(ms.HeapSys-ms.HeapReleased) - int64(start.HeapSys-start.HeapReleased) // RSS without the race detector
	runtime.GC()
	runtime.ReadMemStats(&ms)
	live := (float64(ms.HeapAlloc) - float64(start.HeapAlloc)) / float64(held)
	t.Logf("%d extents pending, %.1f GiB of data; limit %d: RSS grew by %d MiB, %.1f bytes per extent, %.1f per extent of the limit; heap %d MiB, live %.1f bytes per extent",
		held, float64(held)*4096/(1<<30), limit, grown>>20, float64(grown)/float64(held), float64(grown)/float64(limit), heap>>20, live)
	if held > int64(limit) || held < int64(limit)/5 {
		t.Errorf("writers wait at %d extents, want between a fifth of the limit and the limit, %d", held, limit)
	}
	if live > perExtent {
		t.Errorf("%.1f bytes of live heap per extent, want at most %d", live, perExtent)
	}
	if heap > ExtentBytes*int64(limit) {
		t.Errorf("the heap has grown by %d bytes, want at most %d for each extent of the limit", heap, ExtentBytes)
	}
	was := acked.Load()
	close(g.open)
	testutil.WaitFor(t, 10*time.Minute, "writers continue", func() bool { return acked.Load() > was+int64(limit)/8 })
	close(stop)
	wg.Wait()
	runtime.GC()
}
