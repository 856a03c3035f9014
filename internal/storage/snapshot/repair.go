package snapshot

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"mars/internal/format/logrecord"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
)

// A saved block that is damaged comes from another member that has kept the same content. The checksum in its entry tells
// which content that is.

// IsBlockError reports whether a read has failed at single blocks, so that the other ones can be read.
func IsBlockError(err error) bool {
	_, damaged := errors.AsType[damagedError](err)
	return damaged || errors.Is(err, ErrUnreadable)
}

// slotError says that the data of a saved block is damaged.
type slotError struct {
	error
	block int64
	at    place
}

func (e slotError) Unwrap() error { return e.error }

// readRepairing reads a range, and repairs the damaged blocks in it.
func (snap *Snapshot) readRepairing(p []byte, off int64, read diskReader) error {
	repaired := int64(-1)
	for {
		err := snap.lockAndRead(p, off, read)
		damage, damaged := errors.AsType[slotError](err)
		if !damaged {
			return err
		}
		if damage.block <= repaired || !snap.repair(damage.block, damage.at) {
			snap.store.unhealed.add(damage.block)
			snap.store.window.noteDamage(err)
			return err
		}
		repaired = damage.block
	}
}

// repair rewrites the slot of a block, and reports whether it could. It needs no lock, because a slot of a delta never
// gets other content. It does not sync, because that could take the report of a failed write away from a save.
func (snap *Snapshot) repair(block int64, at place) bool {
	cfg := &snap.store.cfg
	if cfg.Spare == nil || at.file.inPlace {
		return false
	}
	for version := range cfg.Spare(snap.info.Load().At, block*blockSize) {
		if len(version) == blockSize && at.file.checksum(block, at.slot, version) == at.sum {
			cfg.Log.Error("a damaged block of a snapshot was read from another member; check the memory, and the disk of the snapshots",
				"path", at.file.path, "offset", block*blockSize)
			return at.file.writeSlots(version, at.slot) == nil
		}
	}
	return false
}

// MaxVersions is the most that Versions returns.
const MaxVersions = 256

// Versions returns the different contents that the snapshots and base snapshots have for the block at off. Of the
// snapshots that need a retained log, only those at a position count. It repairs nothing, so two members never wait for
// each other.
func Versions(s *Store, at logrecord.Position, off int64) (versions [][]byte) {
	var exact, others []*Snapshot
	for _, snap := range s.all() {
		if snap.info.Load().At == at {
			exact = append(exact, snap)
		} else if !snap.overlaid() {
			others = append(others, snap)
		}
	}
	for _, snap := range append(exact, others...) {
		if off < 0 || off >= snap.Size() || len(versions) == MaxVersions {
			continue
		}
		block := make([]byte, blockSize)
		err := snap.lockAndRead(block[:min(blockSize, snap.Size()-off)], off, Disk.ReadAt)
		known := slices.ContainsFunc(versions, func(v []byte) bool { return bytes.Equal(v, block) })
		if err == nil && !known {
			versions = append(versions, block)
		}
	}
	return versions
}

// blockSet is a bounded set of blocks of the device. It is safe for concurrent use.
type blockSet struct {
	mu     sync.Mutex
	ranges extent.Ranges
}

func (b *blockSet) add(block int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ranges.Bytes() < badblocks.MaxBytes {
		b.ranges.Add(extent.Range{Off: block * blockSize, Len: blockSize})
	}
}

func (b *blockSet) all() extent.Ranges {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.ranges)
}

// Lacking returns the overwritten blocks whose old content a snapshot lacks: those that could not be saved, and those that
// a read has found damaged. It reads no other data.
func Lacking(ctx context.Context, snap *Snapshot) (lacking extent.Ranges, err error) {
	suspect := snap.store.unhealed.all()
	for at := int64(0); at < snap.Size() && err == nil; {
		var found []byteRange
		err = snap.viewed(ctx, func() (err error) {
			found, at, err = snap.appendSaved(found, nil, at, func(has content) bool { return has == unreadable })
			return err
		})
		for _, r := range found {
			suspect.Add(extent.Range{Off: r[0], Len: r[1]})
		}
		err = errors.Join(err, context.Cause(ctx))
	}
	if err != nil {
		return nil, err
	}
	buf := make([]byte, blockSize)
	for block := range suspect.Intersect(extent.Ranges{{Len: snap.Size()}}).Pieces(blockSize) {
		err := snap.ReadAt(buf[:block.Len], block.Off)
		if IsBlockError(err) {
			lacking.Add(block)
		} else if err != nil {
			return nil, err
		}
		if lacking.Bytes() > badblocks.MaxBytes {
			return nil, badblocks.ErrTooMuch
		}
	}
	return lacking, nil
}
