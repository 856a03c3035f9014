package device

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"mars/device/nbd"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// newSnapshotWorld returns a world whose engine has a snapshot store. Its disk has twice the size of the device.
func newSnapshotWorld(t *testing.T, base []byte) (*world, *snapshot.Store) {
	w := newWorld(t, testutil.Seed(t), int64(len(base)), base, nil)
	w.close()
	store := snapshot.Open(snapshot.Config{FS: w.fs, StateDir: logDir + "/snapshots", Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { store.Close() })
	w.size /= 2
	w.tune = func(c *EngineConfig) { c.Snapshots = store }
	w.open()
	return w, store
}

func (w *world) takeSnapshot(name string) *snapshot.Snapshot {
	w.t.Helper()
	snap, err := w.e.TakeSnapshot(context.Background(), snapshot.Spec{Name: name})
	must(w.t, err)
	return snap
}

func snapshotContent(t *testing.T, snap *snapshot.Snapshot) []byte {
	t.Helper()
	p := make([]byte, snap.Size())
	must(t, snap.ReadAt(p, 0))
	return p
}

// Snapshots that are taken while a client writes have the log up to their positions, also after a restart.
func TestSnapshotsUnderLoad(t *testing.T) {
	base := bytes.Repeat([]byte{0xee}, 512<<10)
	w, store := newSnapshotWorld(t, base)
	w.primary()
	start := w.e.Status().Applied
	ctx, stop := context.WithCancel(t.Context())
	var client sync.WaitGroup
	r := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	turns := make(chan struct{}, 50) // bounds the log
	client.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-turns:
				if err := w.e.Submit([]nbd.Op{randomOp(r, w.size, 16<<10, 512)}); err != nil {
					t.Error(err)
				}
			case <-ctx.Done():
			}
		}
	})
	for _, name := range []string{"a", "b", "c", "d"} {
		for range 2 * cap(turns) {
			turns <- struct{}{}
		}
		acknowledged := w.e.Status().IngestEnd
		if at := w.takeSnapshot(name).Info().At; at.Log == acknowledged.Log && at.Offset < acknowledged.Offset {
			t.Errorf("snapshot %s is at %v, but %v was acknowledged before", name, at, acknowledged)
		}
		w.rotate()
	}
	stop()
	client.Wait()
	w.close()
	wantErr(t, store.Get("a").ReadAt(make([]byte, 1), 0), snapshot.ErrDetached, "")
	w.open()
	for _, info := range store.List() {
		must(t, diff(snapshotContent(t, store.Get(info.Name)), logOracle(t, w.fs, base[:w.size], start, info.At)))
	}
}

// A client does not wait while a snapshot is taken, or while old data is saved.
func TestSnapshotPausesNoClient(t *testing.T) {
	w, _ := newSnapshotWorld(t, bytes.Repeat([]byte{0xee}, 128<<10))
	w.primary()
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "snapshot-*", Count: 3, Delay: func(crashfs.Op) {
		if err := errors.Join(w.e.Submit([]nbd.Op{write(0, 1, 4096)}), w.flush(), w.e.ReadAt(make([]byte, 8192), 0)); err != nil {
			t.Error(err)
		}
	}})
	snap := w.takeSnapshot("a")
	must(t, w.e.WriteBack(t.Context()))
	must(t, diff(snapshotContent(t, snap), bytes.Repeat([]byte{0xee}, 64<<10)))
}

// Writes that do not pass the log end the snapshots, unless they lie beyond their end.
func TestSnapshotsAndUnloggedWrites(t *testing.T) {
	const size = 128 << 10
	syncFrom := func(t *testing.T, w *world, from int64) {
		src := newWorld(t, 2, w.e.Size(), bytes.Repeat([]byte{9}, int(w.e.Size())), nil)
		src.primary()
		_, err := w.e.FullSync(t.Context(), asked(&engineSource{e: src.e}), nil, from, w.e.Size(), func(SyncProgress) {})
		must(t, err)
	}
	for _, c := range []struct {
		name   string
		want   snapshot.Cause
		change func(t *testing.T, w *world)
	}{
		{"emergency mode", snapshot.ByEmergency, func(t *testing.T, w *world) {
			w.primary()
			w.direct()
			must(t, w.e.Submit([]nbd.Op{write(0, 1, 512)}))
			_, err := w.e.TakeSnapshot(t.Context(), snapshot.Spec{Name: "b"})
			wantErr(t, err, ErrDirect, "")
		}},
		{"full sync", "", func(t *testing.T, w *world) { syncFrom(t, w, size/2) }},
		{"engine without the store", snapshot.ByOtherDisk, func(t *testing.T, w *world) {
			tune := w.tune
			w.close()
			w.tune = nil
			w.open()
			w.primary()
			must(t, w.e.Submit([]nbd.Op{write(0, 1, 512)}))
			w.close()
			w.tune = tune
			w.open()
		}},
		{"growth and its sync", "", func(t *testing.T, w *world) {
			w.e.PrepareGrowth(2*size, true)
			w.until("the new part is zeroed", func(s Status) bool { return s.Growth.Ready > 0 })
			must(t, w.e.Resize(2*size))
			syncFrom(t, w, size)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			base := bytes.Repeat([]byte{0xee}, 2*size)
			w, _ := newSnapshotWorld(t, base)
			snap := w.takeSnapshot("a")
			c.change(t, w)
			if got := snap.Info().Ended; got != c.want {
				t.Fatalf("ended by %q, want %q", got, c.want)
			}
			if c.want != "" {
				wantErr(t, snap.ReadAt(make([]byte, 1), 0), snapshot.ErrEnded, "")
			} else {
				must(t, diff(snapshotContent(t, snap), base[:size]))
			}
		})
	}
}

// ReadDirect shows what the disk has, also if the page cache has something else.
func TestSnapshotReadsPastTheCache(t *testing.T) {
	const size = 1<<20 + 512
	dev, file := testutil.LoopDevice(t, size)
	d, err := OpenDisk(vfs.OS, dev)
	must(t, err)
	defer d.Close()
	store := snapshot.Open(snapshot.Config{FS: vfs.OS, StateDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	defer store.Close()
	must(t, store.Attach(d.ForSnapshots(nil), snapshot.Zone{}))
	snap, err := store.Take(snapshot.Spec{Name: "a"}, logfile.Position{Log: name(1, "a")}, size)
	must(t, err)
	cached := snapshotContent(t, snap)
	below, err := os.OpenFile(file, os.O_WRONLY, 0)
	must(t, err)
	_, err = below.WriteAt([]byte{1}, size-1)
	must(t, errors.Join(err, below.Sync(), below.Close()))
	p := snapshot.AlignedBuffer(size)
	must(t, snap.ReadDirect(p, 0))
	cached[size-1] = 1
	if diff(p, cached) != nil {
		t.Errorf("a direct read does not show the change below the page cache: %v", diff(p, cached))
	}
}
