package device

import (
	"context"
	"errors"

	"mars/device/internal/disk"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// TrackLost gives a disk its record of lost ranges, which no member could supply. Reads fail there until the range is
// written. It is called after SetVolumes, and before the disk is used. Without it, a full sync fails at such a range.
func TrackLost(d *Disk, setup badblocks.Setup) error {
	return disk.TrackBadBlocks(d, badblocks.ConfigOf(setup))
}

// BadBlocks returns the lost ranges of the disk that have no newer content in the logs. It does not block.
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

// RepairBadBlocks reads the lost ranges again, which heals those that a member can supply by now.
func (b backend) RepairBadBlocks(ctx context.Context) error {
	_, err := b.findBadBlocks(ctx, b.BadBlocks())
	return err
}

// InheritBadBlocks makes ranges lost that the source of a clone lacks. No client has the device.
func (b backend) InheritBadBlocks(ctx context.Context, ranges extent.Ranges) error {
	for _, r := range ranges {
		if err := b.checkRange(r.Off, r.Len); err != nil {
			return err
		}
	}
	return b.wb.AtExactPosition(ctx, b.hasPosition("record lost ranges"), func(logfile.Position) error {
		return b.diskWriter.Lose(disk.ByWriteback, ranges)
	})
}
