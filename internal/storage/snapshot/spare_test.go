package snapshot

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/crashfs"
)

// TestSparedPreResyncSnapshot: without space a sync pauses, and each way out of that pause lets it go on.
func TestSparedPreResyncSnapshot(t *testing.T) {
	reachReserve := func(w *world) { w.room = func(string, int64) error { return syscall.ENOSPC } }
	fill := func(w *world) { w.fs.SetCapacity(lastRoom) }
	for _, c := range []struct {
		name             string
		shortage, relief func(*world)
		cause            error
		stays            bool
	}{
		{"space is freed", reachReserve, func(w *world) { w.room = nil }, syscall.ENOSPC, true},
		{"a file system without a reserve grows", fill, func(w *world) { w.fs.SetCapacity(1 << 30) }, errNoRoom, true},
		{"resume-sync", reachReserve, func(w *world) { w.spare(false) }, syscall.ENOSPC, false},
		{"the state ends", reachReserve, func(w *world) { must(w.t, EndPreResyncSnapshot(w.Store, BySpace, "test")) }, syscall.ENOSPC, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 1)
			w.spare(true)
			kept, want := w.keepState()
			w.sync(0, 1)
			must(t, PreResyncSnapshotLacksRoom(w.Store))

			c.shortage(w)
			err := w.window.SaveForSync(t.Context(), func(yield func(int64, int64) bool) { yield(blockSize, blockSize) })
			if !errors.Is(err, ErrSyncPaused) {
				t.Fatalf("the write of the sync gives %v, want a pause", err)
			}
			if err := PreResyncSnapshotLacksRoom(w.Store); !errors.Is(err, c.cause) {
				t.Fatalf("the cause of the pause is %v, want %v", err, c.cause)
			}
			must(t, hasContent(kept, want))

			c.relief(w)
			must(t, PreResyncSnapshotLacksRoom(w.Store))
			w.sync(1, 1)
			if c.stays {
				must(t, hasContent(kept, want))
			} else {
				w.wantEnded(PreResyncSnapshotName, BySpace)
			}
		})
	}
}

// TestWritebackBesideSparedState: replay uses the reserve, and makes the sync pause.
func TestWritebackBesideSparedState(t *testing.T) {
	w := newWorld(t, 1)
	w.spare(true)
	kept, want := w.keepState()
	w.room = func(string, int64) error { return syscall.ENOSPC }
	w.overwrite(0, 3)
	must(t, hasContent(kept, want))
	if err := PreResyncSnapshotLacksRoom(w.Store); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the cause of the pause is %v, want ENOSPC", err)
	}
}

// TestQuotaPausesResync: a write that fails although the file system reports free space keeps the snapshot, too.
func TestQuotaPausesResync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.spare(true)
		kept, want := w.keepState()
		w.sync(0, 1)

		raiseQuota := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Err: syscall.EDQUOT, Short: true})
		err := w.window.SaveForSync(t.Context(), func(yield func(int64, int64) bool) { yield(blockSize, blockSize) })
		if !errors.Is(err, ErrSyncPaused) {
			t.Fatalf("the write of the sync gives %v, want a pause", err)
		}
		if err := PreResyncSnapshotLacksRoom(w.Store); !errors.Is(err, syscall.EDQUOT) {
			t.Fatalf("the cause of the pause is %v, want EDQUOT", err)
		}
		must(t, hasContent(kept, want))

		raiseQuota()
		time.Sleep(refusalPause)
		must(t, PreResyncSnapshotLacksRoom(w.Store))
		w.sync(1, 1)
		must(t, hasContent(kept, want))
	})
}

// spare sets whether the resync spares the pre-resync snapshot.
func (w *world) spare(on bool) {
	w.change.Lock()
	defer w.change.Unlock()
	w.cfg.SparesPreResyncSnapshot = func() bool { return on }
}
