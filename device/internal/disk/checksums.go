package disk

import (
	"errors"
	"iter"
	"log/slog"
	"sync/atomic"

	"mars/internal/format/volume"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/blocksums"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// checksums keeps a blocksums.Table in step with the content of a disk. A nil *checksums checks nothing. It is safe for
// concurrent use. docs/internals/design/checksums.md has the design.
//
// A checksum describes what the disk has, whatever the log says. Each change of the disk locks its blocks until their
// checksums have followed. A read takes no lock, so it counts a mismatch only after it has read the block again under
// the lock.
//
// A power cut can keep any part of the content and of the checksums of the dirty zone. So the blocks of that zone are
// forgotten as their records enter the index, and no mismatch counts until the index has all of them.
type checksums struct {
	dev   *Disk
	table *blocksums.Table
	log   *slog.Logger
	locks blockLocks
	size  atomic.Int64 // of the device; it changes only while its last block is locked

	zoneEnd    logfile.Position // of the dirty zone that the disk had when it was opened
	awaitsZone atomic.Bool      // the index lacks records of that zone
}

// TrackChecksums makes a disk keep a checksum for each block of a device of size bytes, and check each read. The disk is
// at a position, with a dirty zone up to dirtyEnd, and nothing uses it yet. CloseChecksums follows.
func (d *Disk) TrackChecksums(cfg blocksums.Config, owner emptymap.Owner, size int64, at logfile.Position, dirtyEnd int64, log *slog.Logger) {
	if cfg.FS == nil {
		return
	}
	described := blocksums.Disk{Identity: func() string { return d.Identity(owner) }, At: at, Size: size}
	switch {
	case cfg.Off:
		described.Distrust = errors.New("checksums are off")
	case owner.Replaced:
		described.Distrust = errors.New("a disk with other content was accepted")
	case owner.Unlogged:
		described.Distrust = errors.New("the disk can have writes that are in no log")
	}
	c := &checksums{dev: d, table: blocksums.Open(cfg, described, log), log: log}
	c.size.Store(size)
	c.zoneEnd = logfile.Position{Log: at.Log, Offset: dirtyEnd}
	c.awaitsZone.Store(dirtyEnd > at.Offset)
	if !cfg.Off {
		if err := c.table.Start(); err != nil {
			log.Warn("the disk has no checksums for now", logkey.Err, err)
		}
	}
	_ = c.forgetDurably(d.BadBlocks().Missing) // the error comes again when one of these blocks is written
	d.sums.Store(c)
}

// CloseChecksums ends TrackChecksums. With save it first stores the checksums that were computed since the last cycle.
func (d *Disk) CloseChecksums(save bool) {
	c := d.sums.Swap(nil)
	if c == nil {
		return
	}
	if save {
		_ = c.table.Sync() // they are computed again
	}
	c.table.Close()
}

// DropChecksums removes the checksums until the next FillChecksums. After an error their files can still exist.
func (d *Disk) DropChecksums(why error) error {
	if c := d.sums.Load(); c != nil {
		return c.table.Drop(why)
	}
	return nil
}

// KeepsChecksums reports whether writes get checksums at present. It does not block.
func (d *Disk) KeepsChecksums() bool {
	c := d.sums.Load()
	return c != nil && c.table.Active()
}

// CoveredBytes returns how much of the device has checksums. It does not block.
func (d *Disk) CoveredBytes() int64 {
	if c := d.sums.Load(); c != nil {
		return c.table.Covered()
	}
	return 0
}

// ChecksumBytes returns how much space the files of the checksums take. It does not block.
func (d *Disk) ChecksumBytes() int64 {
	if c := d.sums.Load(); c != nil {
		return c.table.Bytes()
	}
	return 0
}

// blocksOf returns the blocks of the device that a range touches. The last one can be short.
func (c *checksums) blocksOf(r extent.Range) extent.Range {
	blocks := badblocks.Blocks(r)
	return extent.Between(blocks.Off, min(blocks.End(), c.size.Load()))
}

// locked calls f while the blocks of a range are locked.
func (c *checksums) locked(r extent.Range, f func() error) error {
	blocks := badblocks.Blocks(r)
	if err := c.locks.lock(blocks, c.dev); err != nil {
		return err
	}
	defer c.locks.unlock(blocks)
	return f()
}

// sumOf returns the checksum that a block must have; Unknown if none can be trusted.
func (c *checksums) sumOf(block extent.Range) blocksums.Sum {
	if c.awaitsZone.Load() || !c.dev.isBacked(block) {
		return blocksums.Unknown
	}
	var sum [1]blocksums.Sum
	c.table.Lookup(sum[:], block.Off)
	return sum[0]
}

// isBacked reports whether all of a range is on disks. Writes to other parts are dropped.
func (d *Disk) isBacked(r extent.Range) bool {
	err := d.each(r.Off, r.Len, func(b *backing, _ volume.Piece) error {
		if b == nil {
			return errEnough
		}
		return nil
	})
	return err == nil
}

// forget makes the checksums of a range unknown. The lock keeps FillChecksums from storing them again.
func (c *checksums) forget(r extent.Range) {
	if c == nil || r.Len <= 0 {
		return
	}
	forget := func() error {
		c.table.Forget(r)
		return nil
	}
	if c.locked(r, forget) != nil { // the disk hangs, so FillChecksums fails
		c.table.Forget(r)
	}
}

// forgetDurably forgets the checksums of ranges that change outside of a dirty zone.
func (c *checksums) forgetDurably(ranges extent.Ranges) error {
	if c == nil || len(ranges) == 0 {
		return nil
	}
	for _, r := range ranges {
		c.forget(r)
	}
	return c.table.Sync()
}

// sync makes the checksums durable after writes that no Move follows.
func (c *checksums) sync() error {
	if c == nil {
		return nil
	}
	return c.table.Sync()
}

// move makes the checksums durable before the disk gets another position.
func (c *checksums) move(from, to logfile.Position) {
	if c != nil {
		c.table.Move(from, to)
	}
}

// resize is called before the device gets a size, which is not smaller, and after its disks have changed.
func (c *checksums) resize(size int64) {
	if c == nil {
		return
	}
	resize := func() error {
		c.table.Resize(size)
		c.size.Store(size)
		return nil
	}
	if err := c.locked(extent.Between(c.size.Load()-1, size), resize); err != nil {
		_ = c.table.Drop(err) // the next Open sees the other size
		_ = resize()
	}
}

// hangChanged wakes those that wait for a lock.
func (c *checksums) hangChanged() {
	if c != nil {
		c.locks.changed.Fire()
	}
}

// NoteRecord is called before a record of replay or recovery enters the index. It writes a range, which can be empty,
// and ends at a position.
func (w *Writer) NoteRecord(written extent.Range, end logfile.Position) {
	c := w.dev.sums.Load()
	if c == nil || !c.awaitsZone.Load() {
		return
	}
	c.forget(written)
	if !extent.After(c.zoneEnd, end) {
		c.awaitsZone.Store(false)
	}
}

// AbandonZone is called when the rest of the dirty zone will never be replayed. Nothing tells which blocks it has
// written.
func (w *Writer) AbandonZone() error {
	c := w.dev.sums.Load()
	if c == nil {
		return nil
	}
	if err := c.table.Drop(errors.New("the log has lost writes that the disk can have")); err != nil {
		return err
	}
	c.awaitsZone.Store(false)
	return nil
}

// ForgetChecksums is called for ranges (offset and length in bytes) whose last writes may not have reached the disk.
func (w *Writer) ForgetChecksums(ranges iter.Seq2[int64, int64]) {
	c := w.dev.sums.Load()
	if c == nil {
		return
	}
	for off, length := range ranges {
		c.forget(extent.Range{Off: off, Len: length})
	}
}
