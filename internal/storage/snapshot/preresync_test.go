package snapshot

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/crashfs"
)

func (d *memDisk) WriteAt(p []byte, off int64) (int, error) {
	data := bytes.Clone(d.content())
	defer d.set(data)
	return copy(data[off:], p), nil
}

func (d *memDisk) Discard(off, length int64) error {
	_, err := d.WriteAt(make([]byte, length), off)
	return err
}

func (d *memDisk) Flush() error { return nil }

// announce tells the Store that a resync overwrites blocks.
func (w *world) announce(first, n int64) {
	if err := w.window.SaveForSync(w.t.Context(), func(yield func(int64, int64) bool) { yield(first*blockSize, n*blockSize) }); err != nil {
		w.t.Error(err)
	}
}

// sync overwrites blocks as a resync does.
func (w *world) sync(first, n int64) {
	w.announce(first, n)
	w.disk.WriteAt(w.random(n*blockSize), first*blockSize)
}

// attachForSync attaches the disk at the position of an invalidated replica.
func (w *world) attachForSync() {
	w.at.Log.Seq++
	must(w.t, errors.Join(w.window.ExpectSync(w.at, false), w.Attach(w.disk, exactly(w.at))))
}

// keepState invalidates the replica, and returns its pre-resync snapshot.
func (w *world) keepState() (*Snapshot, []byte) {
	defer w.attachForSync()
	defer w.Detach()
	return w.take(Spec{Name: PreResyncSnapshotName})
}

func TestRestore(t *testing.T) {
	w := newWorld(t, 1)
	_, named := w.take(Spec{Name: "a"})
	w.overwrite(0, 3)
	kept, want := w.keepState()
	w.sync(1, 50)
	w.sync(regionBlocks, regionBlocks)
	must(t, w.cycle(write{worldSize - 512, w.random(512)}))
	stop := errors.New("stop")
	if err := Restore(t.Context(), kept, w.disk, func(int64) error { return stop }); err != stop {
		t.Fatalf("interrupted restore: %v", err)
	}
	must(t, Restore(t.Context(), kept, w.disk, func(int64) error { return nil }))
	if !bytes.Equal(w.disk.content(), want) {
		t.Error("the disk does not have the kept state")
	}
	w.at = kept.Info().At
	w.reopen()
	must(t, w.Delete(PreResyncSnapshotName))
	w.awaitMerge()
	must(t, hasContent(w.Get("a"), named))
}

// After a kill in the middle of a resync, the pre-resync snapshot stays with its own disk only.
func TestPreResyncSnapshotRecognisesDisk(t *testing.T) {
	for name, exchange := range map[string]func(*world){
		"own":   nil,
		"empty": func(w *world) { w.disk.set(make([]byte, worldSize)) },
		"other": func(w *world) { w.disk.set(w.random(worldSize)) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			_, want := w.keepState()
			w.sync(0, 40) // all samples but one
			w.fs = w.fs.KillState()
			must(t, w.Close())
			w.Store = openStore(w.fs, nil)
			if exchange != nil {
				exchange(w)
			}
			w.attachForSync()
			if exchange != nil {
				w.wantEnded(PreResyncSnapshotName, ByOtherDisk)
			} else {
				must(t, hasContent(w.Get(PreResyncSnapshotName), want))
			}
		})
	}
}

// If a sync has overwritten all samples, the disk needs other proof after a kill.
func TestPreResyncSnapshotNeedsProof(t *testing.T) {
	for _, proof := range []string{"none", "evidence", "all saved", "written back", "older period"} {
		t.Run(proof, func(t *testing.T) {
			w := newWorld(t, 1)
			_, want := w.keepState()
			for off := range w.window.samples.Sums {
				w.sync(off/blockSize, 1)
			}
			switch proof {
			case "none":
				w.disk.set(w.random(worldSize))
			case "all saved":
				w.announce(0, roundUp(worldSize)/blockSize)
			case "written back":
				w.Detach()
				w.attachForSync()
				w.disk.set(want)
			case "older period":
				w.take(Spec{Name: "later"})
			}
			w.fs = w.fs.KillState()
			must(t, w.Close())
			w.Store = openStore(w.fs, nil)
			w.window.Vouch(proof == "evidence" || proof == "older period")
			w.attachForSync()
			if proof == "none" {
				w.wantEnded(PreResyncSnapshotName, ByOtherDisk)
			} else {
				must(t, hasContent(w.Get(PreResyncSnapshotName), want))
			}
		})
	}
}

func TestUnreadableBlockEndsPreResyncSnapshot(t *testing.T) {
	w := newWorld(t, 1)
	w.keepState()
	w.disk.bad = span{2, 1}
	w.sync(0, 4)
	w.wantEnded(PreResyncSnapshotName, ByFileError)
}

func TestSyncGoesOnWithoutSpace(t *testing.T) {
	for _, protected := range []bool{false, true} {
		w := newWorld(t, 1)
		w.cfg.Protected = func() bool { return protected }
		w.keepState()
		w.room = func(string, int64) error { return errors.New("full") }
		w.sync(0, 4)
		w.wantEnded(PreResyncSnapshotName, BySpace)
	}
}

// A sync does not wait for the file system for each of its pieces.
func TestSyncSharesSaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.disk.set(w.random(worldSize))
		kept, want := w.keepState()
		var syncs atomic.Int32
		w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Delay: func(crashfs.Op) { syncs.Add(1); time.Sleep(time.Millisecond) }})
		data := bytes.Clone(want)
		var all sync.WaitGroup
		for block := int64(0); block < 2*regionBlocks; block += 2 {
			all.Go(func() { w.announce(block, 1) })
			data[block*blockSize]++
		}
		all.Wait()
		if syncs.Load() > 4 {
			t.Errorf("%d syncs for %d concurrent pieces", syncs.Load(), regionBlocks)
		}
		w.disk.set(data)
		must(t, hasContent(kept, want))
	})
}
