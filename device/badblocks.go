package device

import (
	"context"
	"errors"

	"mars/device/internal/disk"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// TrackLost gives a disk its list of bad blocks: the ranges that no member could supply. Reads fail there until the
// range is written. Call it after SetVolumes, and before the disk is used. Without the list, a resync fails at such a
// range.
func TrackLost(d *Disk, setup badblocks.Setup) error {
	return disk.TrackBadBlocks(d, badblocks.ConfigOf(setup))
}

// BadBlocks returns the recorded bad blocks of the disk that have no newer content in the logs. It does not block.
func (b backend) BadBlocks() extent.Ranges {
	inDevice := disk.BadBlocks(b.disk).All().Intersect(extent.Ranges{{Len: b.Size()}})
	return b.idx.Unlogged(inDevice)
}

// findBadBlocks returns the parts of ranges that neither this node nor a replica can supply, and records them.
func (e *Engine) findBadBlocks(ctx context.Context, ranges extent.Ranges) (extent.Ranges, error) {
	bad, err := disk.BadSectors(ctx, e.disk, e.idx.Unlogged(ranges))
	if err != nil {
		return nil, err
	}
	recorded := func() badblocks.State { return disk.BadBlocks(e.disk) }
	found, err := badblocks.Find(ctx, bad, recorded, func(r extent.Range) (bool, error) {
		err := e.ReadAt(make([]byte, r.Len), r.Off)
		return err == nil, errors.Join(context.Cause(e.ctx), disk.Hang(e.disk))
	})
	for _, r := range found {
		disk.NoteBadBlocks(e.disk, r)
	}
	return found, err
}

// RepairBadBlocks reads the recorded bad blocks again, which repairs those that a member can supply by now.
func (b backend) RepairBadBlocks(ctx context.Context) error {
	_, err := b.findBadBlocks(ctx, b.BadBlocks())
	return err
}

// InheritBadBlocks records the ranges that the source of a clone lacks as bad blocks. No client has the device open.
func (b backend) InheritBadBlocks(ctx context.Context, ranges extent.Ranges) error {
	for _, r := range ranges {
		if err := b.checkRange(r.Off, r.Len); err != nil {
			return err
		}
	}
	return b.wb.AtExactPosition(ctx, b.hasPosition("record bad blocks"), func(logfile.Position) error {
		return b.diskWriter.Lose(disk.ByWriteback, ranges)
	})
}
