package snapshot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

func TestBlockIsSavedOnce(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	a, _ := w.take(Spec{Name: "a"})
	b, _ := w.take(Spec{Name: "b"})
	empty := a.Info().Bytes
	w.overwrite(2, 10)
	w.overwrite(2, 10)
	if w.disk.read != 10*blockSize || a.Info().Bytes != empty || b.Info().Bytes != empty+10*blockSize {
		t.Errorf("%d bytes read, a has %d and b %d; want 10 blocks read, and stored in b", w.disk.read, a.Info().Bytes, b.Info().Bytes)
	}
	must(t, w.cycle(write{regionSize, make([]byte, regionSize)}))
	if w.disk.read != 10*blockSize || b.Info().Bytes != empty+10*blockSize {
		t.Errorf("a TRIM of a hole was read or stored: %d bytes read, %d stored", w.disk.read, b.Info().Bytes)
	}
}

func TestExtentsAreExact(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	a, _ := w.take(Spec{Name: "a"})
	w.overwrite(100, 3)
	b, _ := w.take(Spec{Name: "b"})
	w.overwrite(200, 1)
	must(t, w.cycle(write{0, make([]byte, 4*blockSize)}))
	list := func(next func(off int64) (int64, bool, error)) (s string) {
		for off := int64(0); off < regionSize; {
			n, state, err := next(off)
			must(t, err)
			s, off = s+fmt.Sprintf("%d:%v ", n/blockSize, state), off+n
		}
		return s
	}
	if got, want := list(func(off int64) (int64, bool, error) { return b.Extent(off, regionSize) }), "40:false 60:true 3:false 409:true "; got != want {
		t.Errorf("zeroes: %s, want %s", got, want)
	}
	if got, want := list(func(off int64) (int64, bool, error) { return b.ChangedSince(a, off, regionSize) }), "100:false 3:true 409:false "; got != want {
		t.Errorf("changes: %s, want %s", got, want)
	}
	if _, _, err := a.ChangedSince(b, 0, regionSize); err == nil {
		t.Error("changes since a newer snapshot: no error")
	}
}

func TestRefusals(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	a, _ := w.take(Spec{Name: "a"})
	_, exists := w.Take(Spec{Name: "a"}, w.at, w.size())
	for len(w.List()) < maxSnapshots {
		w.take(Spec{Name: fmt.Sprint(len(w.List()))})
	}
	_, limit := w.Take(Spec{Name: "more"}, w.at, w.size())
	p := make([]byte, 512)
	beyond, readOnly := a.ReadAt(p, w.size()), a.WriteAt(p, 0)
	w.Detach()
	for _, c := range [][2]error{{exists, ErrExists}, {limit, errLimit}, {beyond, syscall.EINVAL}, {readOnly, syscall.EROFS}, {a.ReadAt(p, 0), ErrDetached}} {
		if !errors.Is(c[0], c[1]) {
			t.Errorf("got %v, want %v", c[0], c[1])
		}
	}
	for _, name := range []string{"", ".verify", "-x", "a/b", "a@b", "a b", "a\n", "ä", strings.Repeat("x", 41)} {
		if CheckName(name) == nil {
			t.Errorf("name %q is accepted", name)
		}
	}
	must(t, CheckName("2026-12-24_before.upgrade"))
}

func TestTemporaryEndsWithTheProcess(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	_, want := w.take(Spec{Name: "named"})
	w.take(Spec{Name: "temporary", Temporary: true, Writable: true})
	w.overwrite(0, 5)
	w.reopen()
	w.awaitMerge()
	must(t, hasContent(w.Get("named"), want))
	if len(w.List()) != 1 || len(w.files()) != 4 {
		t.Errorf("snapshots %v and files %v are left", w.List(), w.files())
	}
}

func TestOldestYieldsSpace(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	limit := int64(30 * blockSize)
	w.take(Spec{Name: "old"})
	w.overwrite(0, 20)
	young, want := w.take(Spec{Name: "young", Writable: true})
	w.room = func(_ string, bytes int64) error {
		for _, info := range w.List() {
			bytes += info.Bytes
		}
		if bytes > limit {
			return errors.New("the logs need it")
		}
		return nil
	}
	w.overwrite(0, 20)
	w.wantEnded("old", BySpace)
	if err := young.WriteAt(w.random(blockSize), 0); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a write without room gives %v", err)
	}
	if _, err := w.Take(Spec{Name: "third"}, w.at, w.size()); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a snapshot without room gives %v", err)
	}
	w.MakeRoom()
	must(t, hasContent(young, want))
	limit = blockSize
	w.MakeRoom()
	w.reopen()
	w.wantEnded("old", BySpace)
	w.wantEnded("young", BySpace)
	if len(w.files()) != 3 {
		t.Errorf("files of ended snapshots are left: %v", w.files())
	}
}

// Whatever fails, writeback may go on, and a snapshot is exact or gives errors, also after a power cut.
func TestFailingFiles(t *testing.T) {
	testutil.Long(t)
	seed := testutil.Seed(t)
	for _, count := range []int{1, 0} { // one call fails, or all from there on
		for after, hit := 0, true; hit; after++ {
			w := newWorld(t, seed)
			_, wantA := w.take(Spec{Name: "a"})
			w.overwrite(0, 3)
			_, wantB := w.take(Spec{Name: "b"})
			calls := 0
			ops := crashfs.OpWrite | crashfs.OpDatasync | crashfs.OpCreate | crashfs.OpRename | crashfs.OpTruncate
			w.fs.Inject(crashfs.Fault{Ops: ops, Delay: func(crashfs.Op) { calls++ }})
			w.fs.Inject(crashfs.Fault{Ops: ops, After: after, Count: count, Err: syscall.ENOSPC, Short: true})
			w.overwrite(2, 6)
			wantC := w.disk.content()
			w.Take(Spec{Name: "c"}, w.at, w.size())
			w.overwrite(6, 6)
			must(t, w.Delete("b"))
			w.awaitMerge()
			w.overwrite(10, 6)
			hit = calls > after
			for range 2 {
				for name, want := range map[string][]byte{"a": wantA, "b": wantB, "c": wantC} {
					if snap := w.Get(name); (snap != nil && snap.Info().Ended == "") || (!hit && name != "b") {
						if err := hasContent(snap, want); err != nil {
							t.Fatalf("%d failures after %d calls: %v", count, after, err)
						}
					}
				}
				fs := w.fs.Crash(crashfs.LoseAll, w.rng)
				w.Close()
				w.fs = fs
				w.open()
			}
		}
	}
}

// The disk must not change while a later start could take a dropped snapshot for a live one.
func TestEndThatCannotBeStored(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	w.take(Spec{Name: "a"})
	repair := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite | crashfs.OpCreate | crashfs.OpRemove, Err: syscall.EROFS})
	for range 2 {
		if w.cycle(write{0, w.random(blockSize)}) == nil {
			t.Fatal("the disk was overwritten")
		}
	}
	repair()
	w.overwrite(0, 1)
	w.reopen()
	w.wantEnded("a", ByFileError)
}

func TestUnreadableDisk(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	a, want := w.take(Spec{Name: "a"})
	w.take(Spec{Name: "merged"})
	check := func(when string) {
		for block, p := int64(0), AlignedBuffer(blockSize); block < 10; block++ {
			err := a.ReadDirect(p, block*blockSize)
			if (block == 3 && !errors.Is(err, ErrUnreadable)) || (block != 3 && (err != nil || string(p) != string(want[block*blockSize:][:blockSize]))) {
				t.Errorf("%s: block %d gives %v or wrong data; only block 3 is unreadable", when, block, err)
			}
		}
	}
	w.disk.bad = span{3, 1}
	check("on the disk")
	w.overwrite(0, 10)
	w.disk.bad = span{}
	check("after the repair")
	must(t, w.Delete("merged"))
	w.awaitMerge()
	check("after a merge")

	w.overwrite(100, maxUnreadable+1) // a hole has no bad sector
	w.take(Spec{Name: "b"})
	w.disk.bad = span{100, maxUnreadable + 1}
	w.overwrite(100, maxUnreadable+1)
	w.wantEnded("a", ByFileError)
}

func TestFailedFlushEndsOnlyThatSnapshot(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	a, want := w.take(Spec{Name: "a"})
	b, _ := w.take(Spec{Name: "b", Writable: true})
	w.overwrite(0, 3)
	must(t, b.WriteAt(w.random(512), 512))
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "*.new", Count: 1, Err: syscall.EIO})
	if first, second := b.Flush(), b.Flush(); first == nil || second == nil {
		t.Error("a flush has succeeded after the loss of a write")
	}
	w.wantEnded("b", ByFileError)
	w.awaitMerge()
	must(t, hasContent(a, want))
}

func TestDiskWrittenWithoutStore(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	w.take(Spec{Name: "a"})
	w.at.Offset++
	w.reopen()
	w.wantEnded("a", ByOtherDisk)

	// The other program only completes a cycle that was announced, and for which nothing was saved yet.
	w.take(Spec{Name: "b"})
	must(t, w.Move(Zone{w.at.Log, w.at.Offset, w.at.Offset + 1}, func() error { return nil }))
	w.at.Offset++
	w.reopen()
	w.wantEnded("b", ByOtherDisk)
}

func TestDamagedFiles(t *testing.T) {
	seed := testutil.Seed(t)
	flip := func(at func(*blockFile) int64) func(*world, *blockFile) {
		return func(w *world, f *blockFile) {
			h, err := w.fs.OpenFile(f.path, os.O_RDWR, 0)
			must(t, err)
			var b [1]byte
			h.ReadAt(b[:], at(f))
			h.WriteAt([]byte{b[0] ^ 4}, at(f))
			h.Close()
		}
	}
	truncate := func(size func(*blockFile) int64) func(*world, *blockFile) {
		return func(w *world, f *blockFile) {
			h, err := w.fs.OpenFile(f.path, os.O_RDWR, 0)
			must(t, err)
			must(t, errors.Join(h.Truncate(size(f)), h.Close()))
		}
	}
	for name, damage := range map[string]func(*world, *blockFile){
		"removed":               func(w *world, f *blockFile) { must(t, w.fs.Remove(f.path)) },
		"header":                flip(func(*blockFile) int64 { return 17 }),
		"end of the list":       flip(func(*blockFile) int64 { return stateAt }),
		"entry":                 flip(func(*blockFile) int64 { return listStart }),
		"data":                  flip(func(f *blockFile) int64 { return f.dataStart + 100 }),
		"truncated data":        truncate(func(f *blockFile) int64 { return f.dataStart }),
		"table: flags":          flip(func(*blockFile) int64 { return blockSize }),
		"table: slot number":    flip(func(f *blockFile) int64 { return f.mapStart }),
		"table: truncated map":  truncate(func(f *blockFile) int64 { return f.mapStart }),
		"table: truncated data": truncate(func(f *blockFile) int64 { return f.dataStart }),
	} {
		w := newWorld(t, seed)
		if strings.HasPrefix(name, "table") {
			w.format = tableFormat
		}
		w.take(Spec{Name: "older"})
		damaged, _ := w.take(Spec{Name: "damaged"})
		w.overwrite(0, 8)
		_, want := w.take(Spec{Name: "newer"})
		must(t, w.Close())
		damage(w, damaged.own)
		w.open()
		w.overwrite(0, 16)
		for _, snap := range []string{"older", "damaged"} {
			if _, err := readAll(w.Get(snap)); !errors.Is(err, syscall.EIO) {
				t.Errorf("%s: snapshot %s gives %v, want EIO", name, snap, err)
			}
		}
		must(t, hasContent(w.Get("newer"), want))
	}
}

// A catalog that could not be read once must not bring its snapshots back later.
func TestUnreadableCatalog(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	w.take(Spec{Name: "a"})
	path := filepath.Join(stateDir, catalogName)
	good, err := w.fs.ReadFile(path)
	must(t, err)
	for _, bad := range []string{"", "{", "{}", `{"version": 2}`, strings.Replace(string(good), `"period": 1`, `"period": 7`, 1)} {
		must(t, vfs.WriteFile(w.fs, path, []byte(bad), true))
		must(t, vfs.WriteFile(w.fs, filepath.Join(stateDir, spareName), []byte(bad), true))
		w.reopen()
		if len(w.List()) > 0 {
			t.Errorf("catalog %q gives %v", bad, w.List())
		}
	}
	if left := w.files(); len(left) > 0 {
		t.Errorf("files are left: %v", left)
	}
	must(t, vfs.WriteFile(w.fs, path, good, true))
	w.reopen()
	w.wantEnded("a", ByFileError)
}

func TestRelease(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	scan, _ := w.take(Spec{Name: ".scan"})
	scan.Release(10 * blockSize)
	w.overwrite(0, 12)
	if w.disk.read != 2*blockSize {
		t.Errorf("%d bytes were saved, want the 2 blocks that were not released", w.disk.read)
	}
	w.reopen()
	if err := w.Get(".scan").ReadAt(make([]byte, blockSize), 9*blockSize); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("a read of a released block gives %v", err)
	}
	named, want := w.take(Spec{Name: "named"})
	w.overwrite(0, 12)
	must(t, hasContent(named, want))
}

func TestReadersDuringSavesAndMerges(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	for range 10 {
		snap, want := w.take(Spec{Name: "read"})
		ctx, stop := context.WithCancel(t.Context())
		var readers sync.WaitGroup
		for range 2 {
			readers.Go(func() {
				for p := make([]byte, 40*blockSize); ctx.Err() == nil; {
					if err := snap.ReadAt(p, 0); err != nil || string(p) != string(want[:len(p)]) {
						t.Errorf("wrong data or error: %v", err)
						return
					}
				}
			})
		}
		for block := range int64(10) {
			w.take(Spec{Name: "other"})
			w.overwrite(4*block, 4)
			must(t, w.Delete("other"))
		}
		stop()
		readers.Wait()
		must(t, w.Delete("read"))
	}
}

// A snapshot stays deleted if marsd is killed in the middle of the deletion, and the power fails after the restart.
func TestDeletionSurvivesKillAndPowerCut(t *testing.T) {
	w := newWorld(t, 1)
	w.take(Spec{Name: "s"})
	var killed *crashfs.FS
	w.fs.OnOp(func(c *crashfs.Cut) {
		if killed == nil && fmt.Sprint(c.Op.Kind) == "syncdir" {
			state := c.KillState()
			if _, err := state.Lstat(filepath.Join(stateDir, catalogName)); err != nil {
				killed = state
			}
		}
	})
	must(t, errors.Join(w.Delete("s"), w.Close()))
	w.fs = killed
	w.open()
	w.overwrite(0, 1)
	cut := w.fs.Crash(crashfs.LoseAll, w.rng)
	must(t, w.Close())
	w.fs = cut
	w.open()
	if len(w.List()) > 0 {
		t.Errorf("it is back: %+v", w.List())
	}
}

// A header that a killed marsd has left may never become durable if its sync fails once.
func TestFailedSyncAfterKill(t *testing.T) {
	w := newWorld(t, testutil.Seed(t))
	w.take(Spec{Name: "a"})
	w.overwrite(0, 3)
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "*.old", Count: 1, Err: syscall.EIO})
	w.reopen()
	readAll(w.Get("a"))
	w.overwrite(0, 3)
	w.wantEnded("a", ByFileError)
}
