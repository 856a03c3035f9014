package snapshot

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// unmounted is a file layer that lacks dataDir while hidden is set.
type unmounted struct {
	vfs.FS
	hidden *atomic.Bool
}

const dataDir = "/mars/data"

func (u unmounted) path(name string) string {
	if u.hidden.Load() {
		return strings.Replace(name, dataDir, "/missing", 1)
	}
	return name
}

func (u unmounted) Lstat(name string) (fs.FileInfo, error) { return u.FS.Lstat(u.path(name)) }
func (u unmounted) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	return u.FS.OpenFile(u.path(name), flag, perm)
}

// A missing directory ends nothing while the disk is unchanged. A write waits for it until a deadline.
func TestDirectoryIsMountedLate(t *testing.T) {
	for name, mountAfter := range map[string]time.Duration{"in time": mountTimeout / 2, "too late": 2 * mountTimeout} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testLateMount(t, mountAfter) }) })
	}
}

func testLateMount(t *testing.T, mountAfter time.Duration) {
	var hidden atomic.Bool
	w := newWindowWorld(t, testutil.Seed(t), timeline.Policy{Keep: time.Hour}, func(c *Config) {
		c.FS, c.DataDir = unmounted{c.FS, &hidden}, dataDir
	})
	w.writeSome(3)
	_, want := w.take(Spec{Name: "kept", Writable: true})
	w.writeSome(3) // the catalog lacks the end of this part of the log
	last, killed := w.at, w.fs.KillState()
	must(t, w.Close())
	w.fs = killed
	hidden.Store(true)
	w.open()
	w.nextLog()
	_, err := readAll(w.Get("kept"))
	for _, err := range []error{err, w.opens(last)} {
		if err == nil || !strings.Contains(err.Error(), dataDir+" is missing") {
			t.Errorf("a read without the directory gives %v", err)
		}
	}
	must(t, w.Close())
	w.open()
	defer time.AfterFunc(mountAfter, func() { hidden.Store(false) }).Stop()
	w.writeSome(3)
	if mountAfter > mountTimeout {
		w.wantEnded("kept", ByFileError)
		return
	}
	must(t, errors.Join(hasContent(w.Get("kept"), want), w.opens(last), w.checkTimeline(5)))
}

// The spare copy replaces a damaged catalog, unless it lacks a delta.
func TestSpareCatalog(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	_, want := w.take(Spec{Name: "a"})
	replace := func(name string, content []byte) {
		must(t, vfs.WriteFile(w.fs, filepath.Join(stateDir, name), content, true))
	}
	for _, name := range []string{catalogName, spareName, catalogName} {
		w.overwrite(0, 8)
		replace(name, []byte("{"))
		w.reopen()
		must(t, hasContent(w.Get("a"), want))
	}
	must(t, w.fs.Remove(filepath.Join(stateDir, catalogName)))
	w.reopen()
	must(t, hasContent(w.Get("a"), want))
	outdated, err := w.fs.ReadFile(filepath.Join(stateDir, spareName))
	must(t, err)
	w.take(Spec{Name: "b"})
	w.overwrite(8, 8)
	replace(spareName, outdated)
	replace(catalogName, nil)
	w.reopen()
	if len(w.List()) > 0 {
		t.Errorf("an outdated copy gives %v", w.List())
	}
}

// A merge loses only the blocks whose data or entry is damaged.
func TestMergeOfDamagedBlocks(t *testing.T) {
	testMergeOfDamagedBlocks(t, tableFormat)
	testMergeOfDamagedBlocks(t, listFormat)
}

func testMergeOfDamagedBlocks(t *testing.T, format int) {
	w := newWorld(t, testutil.Seed(t))
	w.format = format
	older, want := w.take(Spec{Name: "older"})
	newer, _ := w.take(Spec{Name: "newer"})
	w.overwrite(0, 8)
	entry := newer.own.mapStart + 20*entrySize + 4
	if format == listFormat { // the index still has the entry
		entry = listStart
	}
	for _, off := range []int64{newer.own.dataStart + 3*blockSize, entry} {
		_, err := newer.own.file.WriteAt([]byte("rot!"), off)
		must(t, err)
	}
	must(t, w.Delete("newer"))
	w.awaitMerge()
	got := make([]byte, blockSize)
	for block := range int64(30) {
		err := older.ReadAt(got, block*blockSize)
		if damaged := block == 3 || (block == 20 && format == tableFormat); damaged != (err != nil) || (!damaged && !bytes.Equal(got, want[block*blockSize:][:blockSize])) {
			t.Errorf("block %d: error %v, or wrong data", block, err)
		}
	}
}

// The deletion of a snapshot ends no older one, although a second copy of its blocks does not fit.
func TestMergeWithoutRoom(t *testing.T) {
	const size, limit = 4 * regionSize, 7 * regionSize
	w, dir := newWorld(t, testutil.Seed(t)), t.TempDir()
	must(t, w.Close())
	w.disk.set(w.random(size))
	w.Store = Open(Config{FS: vfs.OS, StateDir: dir, Log: slog.New(slog.DiscardHandler), Room: func(_ string, bytes int64) error {
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			if info, err := e.Info(); err == nil {
				bytes += 512 * info.Sys().(*syscall.Stat_t).Blocks
			}
		}
		if bytes > limit {
			return syscall.ENOSPC
		}
		return nil
	}})
	must(t, w.Attach(w.disk, exactly(w.at)))
	older, want := w.take(Spec{Name: "older"})
	w.take(Spec{Name: "newer"})
	w.overwrite(0, size/blockSize)
	must(t, w.Delete("newer"))
	w.awaitMerge()
	must(t, hasContent(older, want))
	if len(w.deltas) != 1 && older.own.canFreeSlots() {
		t.Errorf("%d periods are left, want 1", len(w.deltas))
	}
}

// Recovery points expire by elapsed time: not after a jump of the clock, and not while a protected recovery window gets no
// data.
func TestExpiryByElapsedTime(t *testing.T) {
	const year = 365 * 24 * 3600
	var uptime time.Duration
	var protected bool
	elapse := func(w *windowWorld, d time.Duration) { uptime += d; w.clock.Add(int64(d / time.Second)) }
	for name, event := range map[string]func(*windowWorld){
		"the clock jumps ahead":  func(w *windowWorld) { w.clock.Add(year) },
		"the clock jumps back":   func(w *windowWorld) { w.clock.Add(-year) },
		"it jumps at a restart":  func(w *windowWorld) { must(t, w.Close()); w.clock.Add(year); w.open() },
		"protected without data": func(w *windowWorld) { protected = true; elapse(w, 5*time.Hour) },
	} {
		protected = false
		w := newWindowWorld(t, testutil.Seed(t), timeline.Policy{Keep: time.Hour}, func(c *Config) {
			c.Uptime, c.Protected = func() time.Duration { return uptime }, func() bool { return protected }
		})
		w.writeSome(3)
		w.point()
		event(w)
		if err := errors.Join(w.window.Expire(), w.opens(w.order[1])); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		elapse(w, 61*time.Minute)
		w.pass(0)
		if !errors.Is(w.opens(w.order[1]), timeline.ErrOutside) {
			t.Errorf("%s: the moment does not expire afterwards", name)
		}
	}
}

// A past in its own directory outlasts emergency mode with a gap.
func TestEmergencyLeavesWindowHole(t *testing.T) {
	for dir, ranges := range map[string]int{dataDir: 2, "": 1} {
		w := newWindowWorld(t, testutil.Seed(t), timeline.Policy{Keep: time.Hour}, func(c *Config) { c.DataDir = dir })
		w.writeSome(3)
		must(t, w.window.SaveUnlogged(t.Context(), maps.All(map[int64]int64{0: recoveryWindowSize})))
		w.disk.set(w.random(recoveryWindowSize))
		w.nextLog()
		w.point()
		w.writeSome(3)
		must(t, w.checkTimeline(3))
		if len(w.window.Timeline().Ranges()) != ranges {
			t.Errorf("in %q the timeline has the ranges %v", dir, w.window.Timeline().Ranges())
		}
	}
}

// hanging is a file layer that opens no file in dataDir until released is closed.
type hanging struct {
	vfs.FS
	released *chan struct{}
}

func (h hanging) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if strings.HasPrefix(name, dataDir) && *h.released != nil {
		<-*h.released
	}
	return h.FS.OpenFile(name, flag, perm)
}

// A directory that hangs holds writeback only until a deadline. Readers and a protected recovery window wait, and lose
// nothing.
func TestDirectoryHangs(t *testing.T) {
	for _, waiter := range []string{"writeback", "protected writeback", "reader"} {
		synctest.Test(t, func(t *testing.T) {
			var released chan struct{}
			w := newWindowWorld(t, testutil.Seed(t), timeline.Policy{Keep: time.Hour}, func(c *Config) {
				c.FS, c.DataDir, c.Protected = hanging{c.FS, &released}, dataDir, func() bool { return waiter == "protected writeback" }
			})
			w.take(Spec{Name: "kept"})
			w.writeSome(3)
			w.point()
			released = make(chan struct{})
			time.AfterFunc(3*mountTimeout, func() { close(released) })
			defer func() { <-released }()
			begin := time.Now()
			if waiter != "reader" {
				w.writeSome(3)
			}
			if waiter != "writeback" {
				must(t, w.opens(w.order[1]))
			} else {
				w.wantEnded("kept", ByFileError)
				if time.Since(begin) != mountTimeout {
					t.Errorf("writeback has waited for %v", time.Since(begin))
				}
			}
		})
	}
}

// filling is a file layer that reports no free space for a minute, from its n-th answer on.
type filling struct {
	vfs.FS
	n     int
	until time.Time
}

func (f *filling) FreeSpace(string) (free, total int64, err error) {
	f.n--
	if f.n == 0 {
		f.until = time.Now().Add(time.Minute)
	}
	if time.Now().Before(f.until) {
		return lastRoom, 1 << 30, nil
	}
	return 1 << 30, 1 << 30, nil
}

// Writeback of a protected recovery window waits for space, before the log is kept and before old data is saved.
func TestProtectedRecoveryWindowWaitsForSpace(t *testing.T) {
	for n := 1; n <= 2; n++ {
		synctest.Test(t, func(t *testing.T) {
			w := newWindowWorld(t, testutil.Seed(t), timeline.Policy{Keep: time.Hour}, func(c *Config) {
				c.FS, c.Protected = &filling{FS: c.FS, n: n}, func() bool { return true }
			})
			begin := time.Now()
			w.writeSome(5)
			must(t, errors.Join(w.opens(w.order[0]), w.opens(w.at)))
			if time.Since(begin) < time.Minute {
				t.Errorf("step %d has not waited", n)
			}
		})
	}
}
