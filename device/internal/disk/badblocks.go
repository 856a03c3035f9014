package disk

import (
	"context"
	"errors"
	"syscall"

	"mars/device/internal/report"
	"mars/internal/format/volume"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
)

// A bad block is a range whose content no member could supply. It behaves like a bad sector: reads fail until it is
// written.

// TrackBadBlocks gives a disk its list of bad blocks: the ranges that no member could supply. Reads fail there until the
// range is written. Call it after Map, and before the disk is used. Without the list, a resync fails at such a range.
func (d *Disk) TrackBadBlocks(cfg badblocks.Config) (err error) {
	d.badBlocks, err = badblocks.Open(cfg, d.readIgnoringLoss)
	return err
}

// BadBlocks returns the recorded bad blocks of d. It does not block.
func (d *Disk) BadBlocks() badblocks.State { return d.badBlocks.State() }

// touchesBadBlock reports whether the page cache would have to read a recorded bad sector for a range. The kernel would
// try that several times, also for the intact sectors of the same block.
func (d *Disk) touchesBadBlock(span extent.Range) bool {
	bad := d.BadBlocks().Unreadable
	return len(bad) > 0 && bad.Overlaps(badblocks.Blocks(span))
}

// readIgnoringLoss is the badblocks.ReadFunc of d.
func (d *Disk) readIgnoringLoss(p []byte, off int64) error {
	if d.isHole(off) {
		return syscall.ENXIO
	}
	_, err := d.readVolumes(p, off, (*backing).ReadAt)
	return err
}

// replace calls write, which gives a range the content p, or zeroes if that is nil. It stores the new checksums, and
// removes the range from the bad blocks.
func (d *Disk) replace(span extent.Range, p []byte, write func() error) error {
	if err := d.badBlocks.BeforeWrite(span); err != nil {
		return err
	}
	if err := d.sums.Load().follow(span, p, write); err != nil {
		return err
	}
	d.badBlocks.Written(span)
	return nil
}

// zeroOnEachDisk is replace for a function that zeroes the piece of a range on each disk.
func (d *Disk) zeroOnEachDisk(off, length int64, zero func(*backing, volume.Piece) error) error {
	return d.replace(extent.Range{Off: off, Len: length}, nil, func() error { return d.eachDisk(off, length, zero) })
}

// forgetBadBlocksInHoles drops the bad blocks of removed volumes, for a device of size bytes.
func (d *Disk) forgetBadBlocksInHoles(size int64) {
	for p := range d.Layout(size).Pieces(0, size) {
		if p.Hole {
			d.badBlocks.Written(extent.Range{Off: p.Addr, Len: p.Len})
		}
	}
}

// checkAlive fails if errors of d can have another cause than single bad sectors.
func checkAlive(d *Disk) error {
	if err := errors.Join(d.Hang(), d.Refresh(), d.Truncated()); err != nil {
		return err
	}
	return d.Probe()
}

// BadSectors returns the parts of ranges that d cannot read, or has recorded as bad blocks. It fails if the disk has
// failed as a whole.
func BadSectors(ctx context.Context, d *Disk, ranges extent.Ranges) (extent.Ranges, error) {
	if err := checkAlive(d); err != nil {
		return nil, err
	}
	buf := Buffers.Get().(*[MaxRun]byte)
	defer Buffers.Put(buf)
	missing := ranges.Intersect(d.BadBlocks().Missing)
	bad, err := badblocks.Find(ctx, ranges.Subtract(missing), d.badBlocks.State, func(r extent.Range) (bool, error) {
		_, err := d.ReadAt(buf[:r.Len], r.Off)
		if report.IsMediumError(err) {
			return false, nil
		}
		return true, err
	})
	if err == nil {
		err = checkAlive(d)
	}
	if err != nil {
		return nil, err
	}
	d.badBlocks.FoundReadable(ranges.Subtract(bad))
	return bad.Union(missing), nil
}

// NoteBadBlocks records that neither d nor a replica could supply a range, unless the disk has failed as a whole. Reads still
// try the disk there.
func (d *Disk) NoteBadBlocks(r extent.Range) {
	state := d.BadBlocks()
	known := state.Unreadable.Subtract(state.Missing).Overlaps(r) // a known bad sector explains the failure of its whole block
	if d.badBlocks == nil || (known && r.Len <= badblocks.Block) {
		return
	}
	if checkAlive(d) == nil {
		d.badBlocks.AddUnreadable(extent.Ranges{r})
	}
}

// MarkBadBlocks makes reads of ranges fail until they are written. The disk keeps its bytes there. The Hook has been called
// for the ranges, and nothing writes to them meanwhile.
func (d *Disk) MarkBadBlocks(ranges extent.Ranges) error {
	return d.addMissing(ranges, d.readIgnoringLoss)
}

// addMissing records missing ranges, and then forgets their checksums. In the other order, a power cut could leave a
// corrupt block with neither.
func (d *Disk) addMissing(ranges extent.Ranges, read badblocks.ReadFunc) error {
	if err := d.badBlocks.AddMissing(ranges, read); err != nil {
		return err
	}
	return d.sums.Load().forgetDurably(ranges)
}

// fillBadBlocks rewrites a block with bad sectors that no member can supply, so that the kernel accepts writes to a
// part of it. The bad sectors are recorded as bad blocks, and the others keep their content. Nothing writes to the
// block meanwhile.
func (w *Writer) fillBadBlocks(block extent.Range) error {
	d := w.dev
	content := make([]byte, block.Len)
	var bad extent.Ranges
	for sector := range badblocks.Aligned(block, badblocks.Sector) {
		part := content[sector.Off-block.Off:][:sector.Len]
		_, err := d.readVolumes(part, sector.Off, (*backing).ReadAt)
		if report.IsMediumError(err) {
			clear(part)
			bad.Add(sector)
		} else if err != nil {
			return err
		}
	}
	if err := d.checkConfined(block); err != nil {
		return err
	}
	if err := w.cfg.Fingerprint.dropOverlapping(block); err != nil {
		return err
	}
	readZeroes := func(p []byte, _ int64) error {
		clear(p)
		return nil
	}
	if err := d.addMissing(bad, readZeroes); err != nil {
		return err
	}
	_, err := d.writeVolumes(content, block.Off, (*backing).WriteAt)
	return err
}

// MarkBadBlocks records ranges of the chunk as bad blocks, because the source cannot supply them. Like Write, it leaves
// out the bytes that replay or writeback has touched. It also leaves out the sectors that cannot differ according to
// the dirty bitmap of an incremental resync, because this disk has their last copy. differing is that bitmap, or nil.
func (c *Chunk) MarkBadBlocks(ranges extent.Ranges, differing *DirtyBitmap) error {
	untouched, err := c.beginWrite(ranges)
	defer c.endWrite()
	if err != nil {
		return err
	}
	if err := c.w.Lose(ByFullSync, differing.changedSectors(untouched)); err != nil {
		return err
	}
	return c.w.fillCutBlocks(untouched)
}

// Lose records bad blocks outside of a cycle, so it first announces the ranges to the hook.
func (w *Writer) Lose(why Cause, ranges extent.Ranges) error {
	added := ranges.Subtract(w.dev.BadBlocks().Missing)
	if err := w.announceAll(why, added); err != nil {
		return err
	}
	if err := w.dev.emptyTracker().forget(added...); err != nil { // their repair does not update the map
		return err
	}
	return w.dev.MarkBadBlocks(added)
}

// fillCutBlocks calls fillBadBlocks for the unreadable blocks in which ranges begin or end, so that a chunk can write
// the rest of these blocks. Until then the kernel accepts only writes of such a whole block, and those wait for the
// chunk.
func (w *Writer) fillCutBlocks(ranges extent.Ranges) error {
	var cut extent.Ranges
	for _, r := range ranges {
		cut.Add(w.Blocks(extent.Range{Off: r.Off}))
		cut.Add(w.Blocks(extent.Range{Off: r.End()}))
	}
	for block := range cut.Pieces(BlockSize) {
		err := w.dev.readIgnoringLoss(make([]byte, block.Len), block.Off)
		if report.IsMediumError(err) {
			err = w.fillBadBlocks(block)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readSectorsBlocking reads a range, including the intact sectors of a block that has a bad one. The page cache reads
// only whole blocks. p is aligned for direct I/O.
func (d *backing) readSectorsBlocking(p []byte, off int64) (int, error) {
	n, err := d.readBlocking(p, off)
	if err == nil {
		return n, nil
	}
	borders := off | int64(len(p))
	cutsBlock := borders%badblocks.Sector == 0 && borders%badblocks.Block != 0
	if !cutsBlock || !report.IsMediumError(err) {
		return n, err
	}
	if f := d.direct.open(d.fd); f != nil {
		if _, directErr := f.ReadAt(p, off); directErr == nil {
			return len(p), nil
		}
	}
	return 0, err
}
