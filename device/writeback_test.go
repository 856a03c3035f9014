package device

import (
	"context"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/nbd"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// readCounter is a file layer that counts the reads of logs.
type readCounter struct {
	vfs.FS
	reads *atomic.Int64
}

type readCounterFile struct {
	vfs.File
	reads *atomic.Int64
}

func (c readCounter) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	if err != nil || !strings.Contains(name, "/log-") {
		return f, err
	}
	return readCounterFile{f, c.reads}, nil
}

func (f readCounterFile) Fd() uintptr { return f.File.(vfs.Fd).Fd() }

func (f readCounterFile) ReadAt(p []byte, off int64) (int, error) {
	f.reads.Add(1)
	return f.File.ReadAt(p, off)
}

// Writeback reads many small extents from the log with few system calls.
func TestWritebackReadsLogInRuns(t *testing.T) {
	const size, extents = 4 << 20, 400
	var reads atomic.Int64
	dir := t.TempDir()
	w := openFileWorld(t, dir, size, logfile.Position{Log: name(1, "a")}, func(c *EngineConfig) {
		c.WritebackAge, c.WritebackBytes, c.SyncInterval = time.Hour, 1<<40, time.Hour
		chain, err := logfile.OpenChain(readCounter{vfs.OS, &reads}, dir)
		must(t, err)
		t.Cleanup(func() { chain.Close() })
		c.Chain = chain
	})
	_, _, err := w.e.Recover(context.Background(), false)
	must(t, err)
	must(t, w.e.StartLogging(name(1, "a")))
	r := rand.New(rand.NewPCG(1, 2))
	model := make([]byte, size)
	for range extents {
		op := nbd.Op{Off: 4096 * r.Int64N(size/4096), Len: 4096, Data: make([]byte, 4096)}
		fill(r, op.Data)
		copy(model[op.Off:], op.Data)
		must(t, w.e.Submit([]nbd.Op{op}))
	}
	before := reads.Load()
	must(t, w.e.WriteBack(context.Background()))
	if n := reads.Load() - before; n > extents/10 {
		t.Errorf("%d reads of the log for %d extents, want at most a tenth", n, extents)
	}
	got := make([]byte, size)
	_, err = w.disk.ReadAt(got, 0)
	must(t, err)
	must(t, diff(got, model))
}

// Scattered requests of all kinds reach a real disk. In fake time the disk counts as fast, and so gets long units.
func TestWritebackInBatches(t *testing.T) {
	const size = 32 << 20
	r := rand.New(rand.NewPCG(testutil.Seed(t), 3))
	synctest.Test(t, func(t *testing.T) {
		e, path := fileEngine(t, size, func(c *EngineConfig) { c.PageCache = pagecache.New(1 << 30) })
		model := make([]byte, size)
		for i := range 1000 {
			op := nbd.Op{Off: 4096 * r.Int64N(size/4096), Len: 4096, Data: make([]byte, 4096)}
			fill(r, op.Data)
			if i%200 == 0 {
				op = randomOp(r, size, 2<<20, 4096)
			} else if i%20 == 0 {
				op = randomOp(r, size, 16<<10, 512)
			}
			apply(model, &op)
			must(t, e.Submit([]nbd.Op{op}))
		}
		must(t, e.WriteBack(t.Context()))
		got, err := os.ReadFile(path)
		must(t, err)
		must(t, diff(got, model))
	})
}
