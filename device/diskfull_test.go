package device

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// smallFS mounts a file system of the given size. It skips the test where it cannot.
func smallFS(t testing.TB, size string) string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size="+size, "tmpfs", dir).CombinedOutput(); err != nil {
		testutil.Skip(t, fmt.Sprintf("no tmpfs here: %v: %s", err, out))
	}
	t.Cleanup(func() { testutil.Unmount(t, dir) })
	return dir
}

// fullDisk returns an engine whose disk is a sparse file on a full file system: the data of [8, 11) MiB is on the disk,
// and there is no space to write back [0, 3) MiB.
func fullDisk(t *testing.T, tune func(*EngineConfig)) *Engine {
	const size = 16 << 20
	path := filepath.Join(smallFS(t, "4m"), "disk")
	must(t, os.WriteFile(path, nil, 0o600))
	must(t, os.Truncate(path, size))
	e := engineOn(t, path, size, func(c *EngineConfig) {
		c.RetryMin, c.RetryMax = time.Millisecond, 10*time.Millisecond
		c.CloseTimeout, c.DiskErrorTimeout = time.Second, time.Millisecond
		if tune != nil {
			tune(c)
		}
	})
	must(t, e.Submit(ops(nbd.Op{Off: 8 << 20, Data: bytes.Repeat([]byte{1}, 3<<20)})))
	must(t, e.WriteBack(t.Context()))
	must(t, e.Submit(ops(nbd.Op{Data: bytes.Repeat([]byte{2}, 3<<20)})))
	t.Cleanup(e.wb.Force())
	testutil.WaitFor(t, time.Minute, "the disk is full", func() bool { return e.wb.DiskFull() })
	return e
}

// thinPoolFS is a file layer that imitates a thin pool: its files together have space for room blocks of data. Writing
// zeros to a block frees it.
type thinPoolFS struct {
	vfs.FS
	room    int           // blocks
	release chan struct{} // a full pool blocks writes until this is closed, and fails them then, like no_space_timeout of dm-thin

	mu      sync.Mutex
	used    map[int64]bool
	waiting atomic.Int32 // number of blocked writes
}

type thinFile struct {
	vfs.File // without its file descriptor, so that all calls use the methods below
	pool     *thinPoolFS
}

func (p *thinPoolFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := p.FS.OpenFile(name, flag, perm)
	return thinFile{f, p}, err
}

// allocate allocates or frees the block at off. It reports whether the block can be written.
func (p *thinPoolFS) allocate(off int64, zero bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if zero {
		delete(p.used, off)
	} else if len(p.used) < p.room {
		p.used[off] = true
	}
	return zero || p.used[off]
}

func (f thinFile) WriteAt(b []byte, off int64) (int, error) {
	for at := int64(0); at < int64(len(b)); at += 4096 {
		zero := extent.AllZero(b[at:min(at+4096, int64(len(b)))])
		if f.pool.allocate(off+at, zero) {
			continue
		}
		f.pool.waiting.Add(1)
		<-f.pool.release
		f.pool.waiting.Add(-1)
		if !f.pool.allocate(off+at, zero) {
			return 0, syscall.ENOSPC
		}
	}
	return f.File.WriteAt(b, off)
}

func (f thinFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	return f.WriteAt(bytes.Join(bufs, nil), off)
}

// While a full thin pool blocks writeback, clients can read, write, flush and trim. After the pool fails the blocked
// write, the TRIM makes room.
func TestFullPoolBlocksNoClient(t *testing.T) {
	const size = 4 << 20
	path := filepath.Join(t.TempDir(), "disk")
	must(t, os.WriteFile(path, make([]byte, size), 0o600))
	pool := &thinPoolFS{FS: vfs.OS, room: 257, release: make(chan struct{}), used: map[int64]bool{}}
	e := engineIn(t, pool, path, size, func(c *EngineConfig) { c.RetryMin, c.RetryMax = time.Millisecond, 10*time.Millisecond })
	must(t, e.Submit(ops(nbd.Op{Data: bytes.Repeat([]byte{1}, 1<<20)})))
	must(t, e.WriteBack(t.Context()))
	must(t, e.Submit(ops(nbd.Op{Off: 1 << 20, Data: bytes.Repeat([]byte{2}, 1<<20)})))
	t.Cleanup(e.wb.Force())
	testutil.WaitFor(t, time.Minute, "the pool blocks a write", func() bool { return pool.waiting.Load() > 0 })
	served := make(chan error, 1)
	go func() {
		err := e.Submit(ops(write(2<<20, 3, 4096)))
		if err == nil {
			_, err = e.FlushNow()
		}
		if err == nil {
			err = e.ReadAt(make([]byte, 4096), 1<<20)
		}
		if err == nil {
			err = e.Submit(ops(nbd.Op{Kind: nbd.OpTrim, Len: 1 << 20}))
		}
		served <- err
	}()
	select {
	case err := <-served:
		must(t, err)
	case <-time.After(time.Minute):
		t.Error("a client is blocked by the full pool")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	close(pool.release)
	must(t, e.WriteBack(ctx))
	p := make([]byte, size)
	_, err := e.disk.ReadAt(p, 0)
	must(t, err)
	want := slices.Concat(make([]byte, 1<<20), bytes.Repeat([]byte{2}, 1<<20), bytes.Repeat([]byte{3}, 4096))
	must(t, diff(p, append(want, make([]byte, size-len(want))...)))
}

// When the disk is full, a later TRIM makes room for earlier writes that are still only in the log.
func TestTrimMakesRoomOnFullDisk(t *testing.T) {
	e := fullDisk(t, nil)
	must(t, e.Submit(ops(nbd.Op{Kind: nbd.OpTrim, Off: 8 << 20, Len: 3 << 20})))
	awaitHealthyDisk(t, e)
	must(t, e.WriteBack(t.Context()))
	p := make([]byte, 16<<20)
	_, err := e.disk.ReadAt(p, 0)
	must(t, err)
	if !bytes.Equal(p[:3<<20], bytes.Repeat([]byte{2}, 3<<20)) || !extent.AllZero(p[3<<20:]) {
		t.Error("the disk has the wrong content")
	}
}

// With a full disk and a full index a write gets ENOSPC. A TRIM is accepted, and makes room in both.
func TestWritersOfFullDiskGetAnError(t *testing.T) {
	e := fullDisk(t, func(c *EngineConfig) { c.IndexLimit = 256 })
	var err error
	for i := int64(0); err == nil && i < 256; i++ {
		err = e.Submit(ops(nbd.Op{Off: 12<<20 + i*8, Data: []byte("more")}))
	}
	wantErr(t, err, syscall.ENOSPC, "is full")
	must(t, e.Submit(ops(nbd.Op{Kind: nbd.OpTrim, Off: 8 << 20, Len: 3 << 20})))
	awaitHealthyDisk(t, e)
	must(t, e.WriteBack(t.Context()))
	must(t, e.Submit(ops(nbd.Op{Off: 12 << 20, Data: []byte("more")})))
}

// When the file system of the logs is full as well, a write gets ENOSPC at once: emergency mode cannot begin before all
// data is on the disk.
func TestFullLogBesideFullDisk(t *testing.T) {
	e := fullDisk(t, func(c *EngineConfig) {
		chain, err := logfile.OpenChain(vfs.OS, smallFS(t, "8m"))
		must(t, err)
		t.Cleanup(func() { chain.Close() })
		c.Chain, c.BypassTimeout = chain, time.Hour
	})
	done := make(chan error, 1)
	go func() { done <- e.Submit(ops(nbd.Op{Off: 4 << 20, Data: bytes.Repeat([]byte{3}, 3<<20)})) }()
	select {
	case err := <-done:
		wantErr(t, err, syscall.ENOSPC, "is full")
	case <-time.After(time.Minute):
		t.Error("the write has not returned")
		e.Abandon()
	}
}

// A full sync to a disk without space fails with ENOSPC, which the status shows until a sync succeeds.
func TestSyncToFullDisk(t *testing.T) {
	const size = 4 << 20
	src := newWorld(t, 1, size, bytes.Repeat([]byte{7}, size), nil)
	src.primary()
	dir := smallFS(t, "2m")
	path := filepath.Join(dir, "disk")
	must(t, os.WriteFile(path, nil, 0o600))
	must(t, os.Truncate(path, size))
	e := engineOn(t, path, size, nil)
	copyAll := func() error {
		_, err := e.FullSync(t.Context(), asked(&engineSource{e: src.e}), nil, 0, size, func(SyncProgress) {})
		return err
	}
	if err := copyAll(); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("sync to a disk without space: %v, want ENOSPC", err)
	}
	if st := e.Status(); !errors.Is(st.DiskErr, syscall.ENOSPC) || st.LastFault != nil {
		t.Errorf("disk error %v, want ENOSPC; last fault %v, want none", st.DiskErr, st.LastFault)
	}
	must(t, exec.Command("mount", "-o", "remount,size=8m", dir).Run())
	must(t, copyAll())
	if err := e.Status().DiskErr; err != nil {
		t.Errorf("disk error %v after a successful sync", err)
	}
}
