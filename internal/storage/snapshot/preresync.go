package snapshot

import (
	"cmp"
	"context"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
)

// PreResyncSnapshotName names the snapshot with the content that a consistent replica had before it was invalidated.
// While it is on the list, all snapshots outlast a resync.
const PreResyncSnapshotName = ".kept-state"

// preResyncSnapshot returns the snapshot PreResyncSnapshotName; nil if it is missing or was dropped. change is held.
func (s *Store) preResyncSnapshot() *Snapshot {
	if snap := s.Get(PreResyncSnapshotName); snap != nil && snap.delta != nil {
		return snap
	}
	return nil
}

// EndPreResyncSnapshot drops the snapshot PreResyncSnapshotName. The other snapshots stay.
func EndPreResyncSnapshot(s *Store, why Cause, detail string) error {
	s.change.Lock()
	defer s.change.Unlock()
	if snap := s.preResyncSnapshot(); snap != nil {
		return s.end([]*Snapshot{snap}, why, detail)
	}
	return nil
}

// CheckPreResyncSnapshot drops the pre-resync snapshot, which is snap, if it lacks a block. It reads no data.
func CheckPreResyncSnapshot(ctx context.Context, snap *Snapshot) error {
	return Changes(ctx, snap, func(off, length int64) error {
		snap.store.change.Lock()
		defer snap.store.change.Unlock()
		return snap.store.endUnrestorable(off, length)
	})
}

// endUnrestorable drops the pre-resync snapshot if it lacks a block of a range. change is held.
func (s *Store) endUnrestorable(off, length int64) error {
	snap := s.preResyncSnapshot()
	if snap == nil {
		return nil
	}
	lacks, err := s.chainFrom(snap.delta).contains(off, min(off+length, snap.Size()), unreadable)
	switch {
	case err != nil:
		return s.end([]*Snapshot{snap}, causeOf(err), err.Error())
	case lacks:
		return s.end([]*Snapshot{snap}, ByFileError, "the disk could not read a block before it was overwritten")
	}
	return nil
}

// Target is the attached disk of a Store that no engine uses.
type Target interface {
	WriteAt(p []byte, off int64) (int, error)
	// Discard makes a range read as zeroes.
	Discard(off, length int64) error
	// Flush makes the writes durable.
	Flush() error
}

// restoreFlushBytes is how much Restore writes between two flushes.
const restoreFlushBytes = 256 << 20

// Restore gives the disk the content and the position of a snapshot, durably. It writes only the blocks that have
// changed since. All snapshots keep their content, so an interrupted call can be repeated. progress gets the bytes
// written so far, and stops the call with an error.
func Restore(ctx context.Context, snap *Snapshot, disk Target, progress func(bytes int64) error) error {
	buf := make([]byte, regionSize)
	var written, flushed int64
	err := Changes(ctx, snap, func(off, length int64) (err error) {
		for end := off + length; off < end && err == nil; off += regionSize {
			p := buf[:min(regionSize, end-off)]
			written += int64(len(p))
			restoreErr := snap.restorePart(ctx, disk, p, off)
			progressErr := progress(written)
			err = cmp.Or(restoreErr, progressErr)
			if err == nil && written-flushed >= restoreFlushBytes {
				err = disk.Flush()
				flushed = written
			}
		}
		return err
	})
	flushErr := disk.Flush()
	if err := cmp.Or(err, flushErr); err != nil {
		return err
	}
	if err := snap.store.Delete(rewindName); err != nil { // replay has met that rollback after the snapshot
		return err
	}
	at := snap.Info().At
	return snap.store.Move(Zone{at.Log, at.Offset, at.Offset}, func() error { return nil })
}

// restorePart copies a range from the snapshot to the disk, with p as its buffer.
func (snap *Snapshot) restorePart(ctx context.Context, disk Target, p []byte, off int64) error {
	s, length := snap.store, int64(len(p))
	part := func(yield func(int64, int64) bool) { yield(off, length) }
	interruptErr := s.window.Interrupt(timeline.HoleFullSync)
	saveErr := s.Save(ctx, part)
	readErr := snap.ReadAt(p, off)
	if err := cmp.Or(interruptErr, saveErr, readErr); err != nil {
		return err
	}
	if extent.AllZero(p) {
		return disk.Discard(off, length)
	}
	_, err := disk.WriteAt(p, off)
	return err
}

// Discarded returns the time after which the log of a base snapshot belongs to a discarded branch, for each one that
// has such a part.
func (p *RecoveryWindow) Discarded() map[uint64]time.Time { return discardedOf(p.Timeline()) }

func discardedOf(line timeline.Timeline) map[uint64]time.Time {
	times := make(map[uint64]time.Time)
	for _, point := range line.Points {
		if !point.Discarded.IsZero() {
			times[point.ID] = point.Discarded
		}
	}
	return times
}

// SetDiscarded replaces the result of Discarded, durably.
func (p *RecoveryWindow) SetDiscarded(times map[uint64]time.Time) error {
	p.s.change.Lock()
	defer p.s.change.Unlock()
	changed := false
	for _, snap := range p.points() {
		if at := times[snap.delta.ID]; !at.Equal(snap.window.Discarded) {
			snap.window.Discarded, changed = at, true
		}
	}
	if !changed {
		return nil
	}
	return p.s.store()
}
