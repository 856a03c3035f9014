package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const stateDir = "/mars/local"

// memDisk is a disk on which each write is durable at once. Blocks of zeroes are holes.
type memDisk struct {
	mu   sync.Mutex
	data []byte // replaced by each write, so that tests can keep it
	bad  span   // blocks that cannot be read
	read int64  // bytes
}

func (d *memDisk) content() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.data
}

func (d *memDisk) set(data []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.data = data
}

func (d *memDisk) ReadAt(p []byte, off int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.read += int64(copy(p, d.data[off:off+int64(len(p))]))
	if off < (d.bad.first+d.bad.n)*blockSize && off+int64(len(p)) > d.bad.first*blockSize {
		return syscall.EIO
	}
	return nil
}

func (d *memDisk) ReadDirect(p []byte, off int64) error { return d.ReadAt(p, off) }
func (d *memDisk) Prefetch(int64, int64)                {}

func (d *memDisk) Extent(off, end int64) (int64, bool) {
	data := d.content()
	isHole := func(at int64) bool { return allZero(data[at-at%blockSize : min(roundUp(at+1), int64(len(data)))]) }
	at, hole := off, isHole(off)
	for at < end && isHole(at) == hole {
		at = roundUp(at + 1)
	}
	return min(at, end) - off, hole
}

func allZero(p []byte) bool { return bytes.Count(p, []byte{0}) == len(p) }

// world is a Store with a disk, driven as an engine does it.
type world struct {
	*Store
	t    testing.TB
	rng  *rand.Rand
	fs   *crashfs.FS
	disk *memDisk
	at   logrecord.Position
	room func(dir string, bytes int64) error
}

// worldSize has two whole regions, and ends inside a block.
const worldSize = 2*regionSize + 5*blockSize + 512

// newWorld returns a world whose disk has data in its first region and at its end.
func newWorld(t testing.TB, seed uint64) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 1)), fs: crashfs.New(seed), disk: &memDisk{data: make([]byte, worldSize)},
		at: logrecord.Position{Log: logrecord.Name{Seq: 1, Host: "a"}}}
	must(t, w.fs.MkdirAll("/mars"))
	copy(w.disk.data, w.random(40*blockSize))
	copy(w.disk.data[2*regionSize:], w.random(worldSize-2*regionSize))
	w.open()
	t.Cleanup(func() { w.Close() })
	return w
}

func openStore(fsys vfs.FS, room func(string, int64) error) *Store {
	return Open(Config{FS: fsys, StateDir: stateDir, Room: room, Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return time.Unix(1, 0) }})
}

func (w *world) open() {
	w.Store = openStore(w.fs, func(dir string, bytes int64) error {
		if w.room == nil {
			return nil
		}
		return w.room(dir, bytes)
	})
	must(w.t, w.Attach(w.disk, exactly(w.at)))
}

func exactly(at logrecord.Position) Zone { return Zone{at.Log, at.Offset, at.Offset} }

func (w *world) reopen() {
	must(w.t, w.Close())
	w.open()
}

func (w *world) random(n int64) []byte {
	p := make([]byte, n)
	var seed [32]byte
	for i := range 8 {
		seed[i] = byte(w.rng.Uint32())
	}
	rand.NewChaCha8(seed).Read(p)
	return p
}

func (w *world) size() int64 { return int64(len(w.disk.content())) }

// write is a range with its new content.
type write struct {
	off  int64
	data []byte
}

// cycle overwrites ranges, which are in order, as writeback does.
func (w *world) cycle(writes ...write) error {
	next := logrecord.Position{Log: w.at.Log, Offset: w.at.Offset + 1}
	if err := w.Move(exactly(next), func() error { w.at = next; return nil }); err != nil {
		return err
	}
	err := w.Save(context.Background(), func(yield func(int64, int64) bool) {
		for _, x := range writes {
			if !yield(x.off, int64(len(x.data))) {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	data := bytes.Clone(w.disk.content())
	for _, x := range writes {
		copy(data[x.off:], x.data)
	}
	w.disk.set(data)
	return nil
}

// overwrite gives blocks new random content.
func (w *world) overwrite(first, n int64) {
	w.t.Helper()
	must(w.t, w.cycle(write{first * blockSize, w.random(n * blockSize)}))
}

// take takes a snapshot, and returns it with the content that it must have.
func (w *world) take(spec Spec) (*Snapshot, []byte) {
	w.t.Helper()
	snap, err := w.Take(spec, w.at, w.size())
	must(w.t, err)
	return snap, w.disk.content()
}

func (w *world) awaitMerge() {
	w.t.Helper()
	testutil.WaitFor(w.t, testutil.Timeout, "the end of the merge", func() bool {
		w.change.Lock()
		defer w.change.Unlock()
		return !w.merging
	})
}

// files returns the names in the directory of the Store.
func (w *world) files() (names []string) {
	list, _ := w.fs.ReadDir(stateDir)
	for _, e := range list {
		names = append(names, e.Name())
	}
	return names
}

func readAll(snap *Snapshot) ([]byte, error) {
	if snap == nil {
		return nil, errors.New("the snapshot is missing")
	}
	p := make([]byte, snap.Size())
	if err := snap.ReadAt(p, 0); err != nil {
		return nil, fmt.Errorf("%w (%s)", err, snap.Info().Detail)
	}
	return p, nil
}

// hasContent returns an error unless each sector of a snapshot is that of one of the images.
func hasContent(snap *Snapshot, images ...[]byte) error {
	got, err := readAll(snap)
	if err != nil || bytes.Equal(got, images[0]) {
		return err
	}
sectors:
	for off := 0; off < len(got); off += 512 {
		for _, want := range images {
			if bytes.Equal(got[off:off+512], want[off:off+512]) {
				continue sectors
			}
		}
		return fmt.Errorf("snapshot %s has wrong data at %d", snap.Info().Name, off)
	}
	return nil
}

// wantEnded checks that a snapshot was dropped for a cause and gives errors.
func (w *world) wantEnded(name string, why Cause) {
	w.t.Helper()
	snap := w.Get(name)
	if _, err := readAll(snap); !errors.Is(err, ErrEnded) || snap.Info().Ended != why || snap.Info().Detail == "" {
		w.t.Fatalf("snapshot %s: read gives %v, want an end by %s; all: %+v", name, err, why, w.List())
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
