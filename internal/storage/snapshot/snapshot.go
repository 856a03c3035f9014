package snapshot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"unsafe"

	"mars/internal/storage/snapshot/blockindex"
)

// Snapshot is the content of a device at one log position. It is safe for concurrent use. The errors of its reads and
// writes wrap an errno.
type Snapshot struct {
	store   *Store
	info    atomic.Pointer[Info]
	id      uint64       // of its files
	own     *blockFile   // of its delta, unless it shares that; for its size only
	scratch *scratch     // nil: read-only
	overlay *logIndex    // nil: it is the start of its delta
	window  windowFields // changed under Store.change

	insideRewind bool

	// Changed under Store.change and Store.view.
	delta    *delta // nil: it was dropped or deleted
	released int64  // see Release
}

// Info describes the snapshot.
func (snap *Snapshot) Info() Info {
	info := *snap.info.Load()
	if info.Ended == "" && snap.own != nil {
		info.Bytes = snap.own.bytes()
	}
	if info.Ended == "" && snap.scratch != nil {
		info.Bytes += snap.scratch.file.bytes()
	}
	return info
}

// Size is the size of the device at the snapshot, in bytes.
func (snap *Snapshot) Size() int64 { return snap.info.Load().Size }

// Older returns the snapshots that were taken before this one and were not dropped, oldest first. Point-in-time
// snapshots do not count, and have none.
func (snap *Snapshot) Older() []*Snapshot {
	all := snap.store.all()
	older := slices.Clone(all[:max(slices.Index(all, snap), 0)])
	return slices.DeleteFunc(older, func(o *Snapshot) bool { return o.info.Load().Ended != "" || o.overlaid() || snap.overlaid() })
}

// Release says that nothing before an offset is read any more, also after a restart. Old data that no snapshot needs is
// not saved.
func (snap *Snapshot) Release(before int64) {
	s := snap.store
	s.change.Lock()
	defer s.change.Unlock()
	before -= before % blockSize
	if snap.delta == nil || before <= snap.released {
		return
	}
	s.view.Lock()
	snap.released = before
	s.view.Unlock()
	_ = s.store() // after an error the catalog is stale, and Save stores it again
}

// AlignedBuffer returns a buffer of n bytes for ReadDirect.
func AlignedBuffer(n int) []byte {
	b := make([]byte, roundUp(int64(n))+blockSize)
	skip := -int(uintptr(unsafe.Pointer(&b[0]))) & (blockSize - 1)
	return b[skip : skip+n]
}

// ReadAt fills p from off.
func (snap *Snapshot) ReadAt(p []byte, off int64) error {
	return snap.readRepairing(p, off, Disk.ReadAt)
}

// ReadDirect fills p from off, and bypasses the page cache for the disk. p comes from AlignedBuffer, and off is a
// multiple of 4096. An error of the disk wraps ErrUnreadable.
func (snap *Snapshot) ReadDirect(p []byte, off int64) error {
	return snap.readRepairing(p, off, Disk.ReadDirect)
}

// diskReader is a method of Disk that reads.
type diskReader func(d Disk, p []byte, off int64) error

func (snap *Snapshot) lockAndRead(p []byte, off int64, read diskReader) error {
	if err := snap.loadOverlay(context.Background()); err != nil {
		return err
	}
	if snap.scratch != nil {
		snap.scratch.mu.RLock()
		defer snap.scratch.mu.RUnlock()
	}
	return snap.read(p, off, read)
}

// check returns why a range cannot be used. Store.view is held.
func (snap *Snapshot) check(off, length int64) error {
	info := snap.info.Load()
	switch {
	case snap.delta == nil || (snap.scratch != nil && snap.scratch.closed):
		return fmt.Errorf("snapshot %s: %w", info.Name, ErrEnded)
	case snap.store.disk == nil:
		return fmt.Errorf("snapshot %s: %w", info.Name, ErrDetached)
	case off < snap.released || length < 0 || length > info.Size-off:
		return fmt.Errorf("%w: snapshot %s has the range %d..%d, not %d+%d",
			syscall.EINVAL, info.Name, snap.released, info.Size, off, length)
	}
	return MissingDir(snap.store)
}

// viewed calls look with Store.view held. If the index lacks deltas of the snapshot, it waits for them without that
// lock, so that writeback goes on, and calls look again.
func (snap *Snapshot) viewed(ctx context.Context, look func() error) error {
	s := snap.store
	for {
		s.view.RLock()
		err := look()
		p := snap.delta
		s.view.RUnlock()
		if err == blockindex.ErrBehind {
			if err = s.index.CatchUp(ctx, deltasFrom(p)); err == nil {
				continue
			}
		}
		if _, healable := errors.AsType[slotError](err); !healable { // the caller of read notes what stays damaged
			s.window.noteDamage(err)
		}
		return err
	}
}

// over puts the scratch space of the snapshot before other block sources. scratch.mu is held.
func (snap *Snapshot) over(below chain) chain {
	if snap.scratch == nil {
		return below
	}
	return append(chain{snap.scratch}, below...)
}

// sources returns all that the snapshot reads before the disk, for viewed.
func (snap *Snapshot) sources() chain {
	return snap.over(snap.store.chainOf(deltasFrom(snap.delta), true))
}

// read fills p from off. scratch.mu is held.
func (snap *Snapshot) read(p []byte, off int64, read diskReader) error {
	return snap.viewed(context.Background(), func() error { return snap.readViewed(p, off, read) })
}

func (snap *Snapshot) readViewed(p []byte, off int64, read diskReader) error {
	if err := snap.check(off, int64(len(p))); err != nil {
		return err
	}
	whole, start := p, off-off%blockSize
	if start != off || len(p)%blockSize != 0 {
		whole = AlignedBuffer(int(roundUp(off+int64(len(p))) - start))
		defer func() { copy(p, whole[off-start:]) }()
	}
	sources := snap.sources()
	buf := make([]place, min(len(whole)/blockSize, regionBlocks))
	fromDisk := func(p []byte, off int64) error { return read(snap.store.disk, p, off) }
	for blocks := range regionSpans(start, start+int64(len(whole))) {
		places, err := placesOf(sources, blocks, buf)
		if err != nil {
			return err
		}
		for i, run := range runs(places) {
			first := blocks.first + int64(i)
			part := whole[first*blockSize-start:][:len(run)*blockSize]
			if run[0].file == nil {
				err = readDisk(fromDisk, part, first*blockSize, snap.delta.Size)
			} else {
				err = readSaved(part, first, run)
			}
			logged := snap.overlaid() && (snap.scratch == nil || run[0].file != snap.scratch.file)
			unreadable := errors.Is(err, ErrUnreadable)
			if logged && unreadable && snap.overlay.replaces(part, first*blockSize, snap.delta.Size) {
				err = nil
			}
			if logged && err == nil {
				err = snap.overlay.apply(part, first*blockSize, snap.delta.Size)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// readDisk fills p with whole blocks of a device of size bytes. What lies beyond its end reads as zeroes.
func readDisk(read func(p []byte, off int64) error, p []byte, off, size int64) error {
	n := min(int64(len(p)), max(0, size-off))
	clear(p[n:])
	if n == 0 {
		return nil
	}
	if err := read(p[:n], off); errors.Is(err, ErrDiskAway) {
		return err
	} else if err != nil {
		return fmt.Errorf("%w: %v", ErrUnreadable, err)
	}
	return nil
}
