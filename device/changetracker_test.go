package device

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/internal/disk"
	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
)

// covers reports whether m marks everything that differs between two images.
func covers(m *DirtyBitmap, a, b []byte) bool {
	for off := range a {
		if a[off] != b[off] && m.NextMarked(int64(off), m.Size()) != int64(off) {
			return false
		}
	}
	return true
}

// If the logs since the fork are missing on both sides, the ChangeTrackers of both cover the changes well enough for an
// incremental resync. Negative control: without them the changes are unknown.
func TestChangesWithoutLogs(t *testing.T) {
	ctx := context.Background()
	p, r, fork := forkedPair(t)
	size := p.size
	// The replica, whose disk is closed, has lost its own log. The primary has lost logs that are completely on its
	// disk.
	r.close()
	must(t, r.fs.Remove(logDir+"/"+fork.Log.String()))
	chain, err := logfile.OpenChain(r.fs, logDir)
	must(t, err)
	defer chain.Close()
	mine := []LogPart{{Name: fork.Log, From: fork.Offset, To: -1}}
	only := NewDirtyBitmap(size, 0)
	must(t, ScanChanges(ctx, chain, ReadChangeTracker(r.fs, writtenPath, size, fork.Log), only, mine))
	if err := ScanChanges(ctx, chain, nil, only, mine); !errors.Is(err, ErrChangesUnknown) {
		t.Errorf("ScanChanges without a ChangeTracker: %v, want ErrChangesUnknown", err)
	}

	theirs := []LogPart{{Name: name(3, "a"), To: -1}, {Name: name(2, "a"), To: 1 << 20}}
	must(t, p.e.Rotate(name(3, "a")))
	must(t, p.e.WriteBack(ctx))
	must(t, p.chain.Remove(name(2, "a")))
	must(t, p.e.Changes(ctx, only, theirs))
	if n := only.Bytes(); n == 0 || n > 2<<20 {
		t.Errorf("%d bytes are marked, want 1 to 2 MiB", n)
	}
	if !covers(only, p.content(), r.diskContent()) {
		t.Error("the disks differ at a place that is not marked")
	}
	// The ChangeTracker does not cover writes that are not on the disk yet.
	must(t, p.chain.Remove(name(1, "a")))
	if err := p.e.Changes(ctx, only, []LogPart{{Name: name(4, "a"), To: -1}}); !errors.Is(err, ErrChangesUnknown) {
		t.Errorf("Changes when a log that is not on the disk is missing: %v, want ErrChangesUnknown", err)
	}
	// A log that cannot be read does not count as lost.
	defer p.fs.Inject(crashfs.Fault{Ops: crashfs.OpRead, Path: "log-*", Err: syscall.EIO})()
	p.put(p.content(), 0, 1, 512)
	must(t, p.flush())
	if err := p.e.Changes(ctx, only, theirs[:1]); !errors.Is(err, ErrChangesUnknown) || errors.Is(err, errLogLost) {
		t.Errorf("Changes after a read error of a log: %v, want ErrChangesUnknown without errLogLost", err)
	}
}

// Writes in emergency mode are known after a restart of marsd, also if marsd stopped during emergency mode and another
// gap followed. The same holds if marsd was killed.
func TestGapsAreKnownAfterRestart(t *testing.T) {
	for _, killed := range []bool{false, true} {
		w, model := emergency(t, 6, func(c *EngineConfig) { c.FullSync.Fine = 512 })
		before := bytes.Clone(model)
		w.direct()
		w.put(model, 8<<10, 1, 512)
		if killed {
			w.e.abandon()
		} else {
			w.close()
		}
		w = w.at(w.fs.KillState(), w.jour)
		w.recover()
		must(t, w.e.StartLogging(name(gapSeq, "a")))
		next := name(gapSeq+11, "a")
		must(t, w.e.StartBypass(context.Background(), next, func() error { return nil }))
		w.put(model, 40<<10, 2, 512)
		must(t, w.e.StartLogging(next))
		w.e.abandon()
		w = w.at(w.fs.KillState(), w.jour)
		w.primary()
		for after, want := range map[int]bool{1: true, gapSeq: false} { // negative control: the last gap alone
			m := NewDirtyBitmap(crashSize, 512)
			err := w.e.Changes(context.Background(), m, []LogPart{{Name: next, To: -1, Hole: after}})
			must(t, err)
			if covers(m, before, model) != want || m.Bytes() > 2*testRegion {
				t.Errorf("gaps since log %d: %d bytes marked, which cover all changes: %v; want %v", after, m.Bytes(), !want, want)
			}
		}
		must(t, diff(w.content(), model))
	}
}

// If the files of the ChangeTracker cannot be overwritten in emergency mode, as on a full file system that copies on
// write, clients get no error. The gap is known until marsd ends.
func TestChangeTrackerFailsInEmergency(t *testing.T) {
	w, model := emergency(t, 12, nil)
	w.direct()
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "written*", Err: syscall.ENOSPC})
	w.put(model, 5*testRegion, 2, 512)
	must(t, w.flush())
	must(t, w.e.StartLogging(name(gapSeq, "a")))
	m := NewDirtyBitmap(crashSize, 512)
	must(t, w.e.Changes(t.Context(), m, []LogPart{{Name: name(gapSeq, "a"), To: -1, Hole: 1}}))
	w.e.abandon()
	w = w.at(w.fs.KillState(), w.jour)
	wantErr(t, w.e.cfg.Changes.AddSince(disk.InGap, 2, m), ErrChangesUnknown, "no record")
}

// If these files cannot be removed either, a write waits, and fails at last: a later sync would trust them.
func TestUnrecordedWriteWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, model := emergency(t, 12, nil)
		w.direct()
		repair := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpOpen | crashfs.OpRemove, Path: "written*", Err: syscall.EROFS})
		wantErr(t, w.e.Submit([]nbd.Op{{Len: 512, Data: make([]byte, 512)}}), syscall.EIO, "cannot record")
		must(t, diff(w.diskContent(), model))
		time.AfterFunc(time.Second, repair)
		w.put(model, 0, 2, 512)
		must(t, diff(w.diskContent(), model))
		w.close()
	})
}

// marsd was killed before the marks of the ChangeTracker were synced, or after the sync had failed. The next marsd
// makes them durable before it relies on them.
func TestUnsyncedMarksAreSynced(t *testing.T) {
	ctx := context.Background()
	for seed := range uint64(8) {
		at := [...]crashfs.OpKind{crashfs.OpDatasync, crashfs.OpRemove}[seed%2]
		w, model := emergency(t, seed, nil)
		base := bytes.Clone(model)
		if at == crashfs.OpRemove {
			w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "written", Err: syscall.EIO})
		}
		var killed *crashfs.FS
		var jour *memCheckpointer
		w.fs.OnOp(func(c *crashfs.Cut) {
			if killed == nil && c.Op.Kind == at && c.Op.Path == writtenPath {
				killed, jour = c.KillState(), w.jour.clone()
			}
		})
		w.put(model, 0, 1, 512)
		must(t, w.e.WriteBack(ctx))
		w.fs.OnOp(nil)
		w.e.abandon()
		w = w.at(killed, jour)
		r := rand.New(rand.NewPCG(seed, 13))
		w.fs.OnOp(func(c *crashfs.Cut) {
			if err := checkRegions(crashState{fs: c.Crash(crashfs.Policies[r.IntN(len(crashfs.Policies))], r), jour: w.jour}, base); err != nil {
				t.Errorf("killed before %v: %v", at, err)
			}
		})
		w.primary()
		must(t, w.e.WriteBack(ctx))
		w.fs.OnOp(nil)
		must(t, diff(w.diskContent(), model))
	}
}

// A full sync makes the ChangeTracker forget the earlier writes. If that fails, the sync does not start.
func TestFullSyncResetsChangeTracker(t *testing.T) {
	src, _ := emergency(t, 14, nil)
	w, _ := emergency(t, 15, nil)
	sync := func() error {
		_, err := w.e.FullSync(context.Background(), asked(&engineSource{e: src.e}), nil, 0, crashSize, func(SyncProgress) {})
		return err
	}
	known := func() error { return w.e.cfg.Changes.AddSince(disk.InLog, 1, NewDirtyBitmap(crashSize, 0)) }
	must(t, sync())
	must(t, known()) // the ChangeTracker has covered everything since the engine was created
	w.close()
	w = w.at(w.fs.KillState(), w.jour)
	before := w.diskContent()
	must(t, known())
	stuck := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpRemove, Path: "written", Err: syscall.EIO})
	src.put(make([]byte, crashSize), 0, 1, 512)
	wantErr(t, sync(), syscall.EIO, "removed")
	must(t, diff(w.diskContent(), before))
	stuck()
	must(t, sync())
	wantErr(t, known(), ErrChangesUnknown, "copied")
}

// Data that a forced recovery discards from the log can be on the disk, also if the log did not have all of it. A note
// about the log records that (Chain.NoteGivenUp).
func TestDiscardedDataIsNoted(t *testing.T) {
	for _, zone := range []int64{0, 1 << 20} {
		w, model := emergency(t, 7, nil)
		w.put(model, 0, 1, 4096)
		must(t, w.flush())
		w.e.abandon()
		jour := w.jour.clone()
		jour.end = max(jour.end, zone) // the disk can have more than the log
		w = w.at(w.fs.KillState(), jour)
		_, _, err := w.e.Recover(context.Background(), true)
		must(t, err)
		list, err := w.fs.ReadDir(logDir)
		must(t, err)
		noted := false
		for _, f := range list {
			log, ok := logfile.ParseSetAside(f.Name())
			noted = noted || (ok && log == name(1, "a"))
		}
		if noted != (zone > 0) {
			t.Errorf("dirty zone up to %d: discarded data noted: %v, want %v", zone, noted, zone > 0)
		}
	}
}

// writes counts the syncs of the ChangeTracker's file.
func writes(w *world) (n func() int) {
	var mu sync.Mutex
	count := 0
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "written", Delay: func(crashfs.Op) {
		mu.Lock()
		defer mu.Unlock()
		count++
	}})
	return func() int {
		mu.Lock()
		defer mu.Unlock()
		return count
	}
}

// A region that is written repeatedly is marked once per log. In emergency mode no region is marked.
func TestRegionIsMarkedOncePerLog(t *testing.T) {
	w, model := emergency(t, 9, nil)
	n := writes(w)
	for range 20 {
		w.put(model, 0, 1, 4096)
		must(t, w.e.WriteBack(context.Background()))
	}
	if n() != 1 {
		t.Errorf("%d syncs for one region of one log, want 1", n())
	}
	w.direct()
	begun := n()
	for i := range int64(10) {
		w.put(model, i*testRegion, 1, 4096)
	}
	if n() != begun || begun != 3 { // one for the first region, one for the next log, one for the gap
		t.Errorf("%d syncs before emergency mode, %d during it, want 3 and 0", begun, n()-begun)
	}
}

// If the ChangeTracker's file cannot be written, it is removed, and clients get no error. The next start creates a new
// one.
func TestChangeTrackerCannotBeWritten(t *testing.T) {
	w, model := emergency(t, 10, nil)
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "written", Err: syscall.EIO})
	w.put(model, 0, 1, 512)
	must(t, w.e.WriteBack(context.Background()))
	if _, err := w.fs.Lstat(writtenPath); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the file was not removed: %v", err)
	}
	wantErr(t, w.e.cfg.Changes.AddSince(disk.InLog, 1, NewDirtyBitmap(crashSize, 0)), ErrChangesUnknown, "could not be written")
	w.direct()
	w.put(model, 0, 2, 512)
	w.e.abandon()
	w = w.at(w.fs.KillState(), w.jour)
	must(t, w.e.cfg.Changes.AddSince(disk.InLog, gapSeq, NewDirtyBitmap(crashSize, 0)))
	w.primary()
	w.close()
	must(t, diff(w.diskContent(), model))
}

// As long as an outdated file of the ChangeTracker cannot be removed, writeback does not write to the disk. Clients get
// no error.
func TestOutdatedRegionsStopWriteback(t *testing.T) {
	ctx := context.Background()
	w, model := emergency(t, 11, nil)
	w.close()
	before := w.diskContent()
	w = w.at(w.fs.KillState(), w.jour)
	defer w.fs.Inject(crashfs.Fault{Ops: crashfs.OpCreate | crashfs.OpOpen | crashfs.OpWrite, Path: "written", Err: syscall.EIO})()
	stuck := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpRemove, Path: "written", Err: syscall.EIO})
	at, _ := w.jour.get()
	w.e.cfg.Changes = OpenChangeTracker(w.fs, writtenPath, crashSize, testRegion, at, errors.New("another disk"))
	w.primary()
	w.put(model, 0, 1, 512)
	must(t, w.flush())
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if err := w.e.WriteBack(short); err == nil {
		t.Error("writeback succeeded despite the outdated file")
	}
	must(t, diff(w.diskContent(), before))
	stuck()
	must(t, w.e.WriteBack(ctx))
	must(t, diff(w.diskContent(), model))
	if _, err := w.fs.Lstat(writtenPath); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the outdated file was not removed: %v", err)
	}
}

// When the device grows, the earlier writes stay known.
func TestChangeTrackerOfGrownDevice(t *testing.T) {
	w := newWorld(t, 1, crashSize, nil, func(c *EngineConfig) { c.Size = crashSize / 2 })
	w.primary()
	model := make([]byte, crashSize)
	w.put(model, 0, 1, 512)
	must(t, w.e.WriteBack(t.Context()))
	must(t, w.e.Resize(crashSize))
	w.put(model, crashSize-512, 1, 512)
	w.close()
	m := NewDirtyBitmap(crashSize, 512)
	must(t, ReadChangeTracker(w.fs, writtenPath, crashSize, name(1, "a")).AddSince(disk.InLog, 1, m))
	if !covers(m, model, make([]byte, crashSize)) || m.Bytes() != 2*testRegion {
		t.Errorf("%d bytes are marked, want the first and the last region", m.Bytes())
	}
}
