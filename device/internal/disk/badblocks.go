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

// A range whose content no member could supply behaves like a bad sector: reads fail until it is written.

// TrackBadBlocks gives d its record of lost ranges. It is called after d has got its volumes, and before d is used.
func TrackBadBlocks(d *Disk, cfg badblocks.Config) (err error) {
	d.badBlocks, err = badblocks.Open(cfg, d.readIgnoringLoss)
	return err
}

// BadBlocks returns the lost ranges of d. It does not block.
func BadBlocks(d *Disk) badblocks.State { return d.badBlocks.State() }

// touchesBadBlock reports whether the page cache would need a recorded bad sector for a range. It would try that several
// times, also for the sound sectors of its block.
func (d *Disk) touchesBadBlock(span extent.Range) bool {
	bad := BadBlocks(d).Unreadable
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

// replace calls write, which gives a range new content, and ends the loss there.
func (d *Disk) replace(off, length int64, write func() error) error {
	span := extent.Range{Off: off, Len: length}
	if err := d.badBlocks.BeforeWrite(span); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	d.badBlocks.Written(span)
	return nil
}

// replaceOnEachDisk is eachDisk for a function that gives its piece new content.
func (d *Disk) replaceOnEachDisk(off, length int64, write func(*backing, volume.Piece) error) error {
	return d.replace(off, length, func() error { return d.eachDisk(off, length, write) })
}

// forgetBadBlocksInHoles ends the loss in removed volumes, for a device of size bytes.
func (d *Disk) forgetBadBlocksInHoles(size int64) {
	for p := range Layout(d, size).Pieces(0, size) {
		if p.Hole {
			d.badBlocks.Written(extent.Range{Off: p.Addr, Len: p.Len})
		}
	}
}

// checkAlive fails if errors of d can have another cause than single bad sectors.
func checkAlive(d *Disk) error {
	if err := errors.Join(Hang(d), Refresh(d), Truncated(d)); err != nil {
		return err
	}
	return Probe(d)
}

// BadSectors returns the parts of ranges that d cannot read or has lost. It fails if the disk has failed as a whole.
func BadSectors(ctx context.Context, d *Disk, ranges extent.Ranges) (extent.Ranges, error) {
	if err := checkAlive(d); err != nil {
		return nil, err
	}
	buf := Buffers.Get().(*[MaxRun]byte)
	defer Buffers.Put(buf)
	missing := ranges.Intersect(BadBlocks(d).Missing)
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
func NoteBadBlocks(d *Disk, r extent.Range) {
	state := BadBlocks(d)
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
func MarkBadBlocks(d *Disk, ranges extent.Ranges) error {
	return d.badBlocks.AddMissing(ranges, d.readIgnoringLoss)
}

// FillBadBlocks rewrites a block with bad sectors that no member can supply, so that the kernel accepts writes to a part of
// it. The bad sectors become lost, and the others keep their content. Nothing writes to the block meanwhile.
func FillBadBlocks(d *Disk, block extent.Range) error {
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
	readZeroes := func(p []byte, _ int64) error {
		clear(p)
		return nil
	}
	if err := d.badBlocks.AddMissing(bad, readZeroes); err != nil {
		return err
	}
	_, err := d.writeVolumes(content, block.Off, (*backing).WriteAt)
	return err
}

// MarkBadBlocks makes ranges of the chunk lost, because the source has lost them. Like Write, it leaves out the bytes that
// replay or writeback has touched. It also leaves out the sectors that cannot differ by the map of an incremental sync,
// because this disk has their last copy. differing is that map, or nil.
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

// Lose is MarkBadBlocks for ranges that no cycle has announced.
func (w *Writer) Lose(why Cause, ranges extent.Ranges) error {
	added := ranges.Subtract(BadBlocks(w.dev).Missing)
	if err := w.announceAll(why, added); err != nil {
		return err
	}
	if err := w.dev.emptyTracker().forget(added...); err != nil { // their healing does not tell the map
		return err
	}
	return MarkBadBlocks(w.dev, added)
}

// fillCutBlocks calls FillBadBlocks for the unreadable blocks in which ranges begin or end, so that a chunk can write their
// rest. Until then the kernel takes only writes of such a whole block, and those wait for the chunk.
func (w *Writer) fillCutBlocks(ranges extent.Ranges) error {
	var cut extent.Ranges
	for _, r := range ranges {
		cut.Add(w.Blocks(extent.Range{Off: r.Off}))
		cut.Add(w.Blocks(extent.Range{Off: r.End()}))
	}
	for block := range cut.Pieces(BlockSize) {
		err := w.dev.readIgnoringLoss(make([]byte, block.Len), block.Off)
		if report.IsMediumError(err) {
			err = FillBadBlocks(w.dev, block)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readSectorsBlocking is readBlocking that also reads the sound sectors of a block with a bad one. The page cache reads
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
