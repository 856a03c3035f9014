package device

import (
	"context"
	"errors"

	"mars/device/internal/disk"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// BadBlocks returns the recorded bad blocks of the disk that have no newer content in the logs. It does not block.
func (e *Engine) BadBlocks() extent.Ranges {
	inDevice := e.disk.BadBlocks().All().Intersect(extent.Ranges{{Len: e.Size()}})
	return e.idx.Unlogged(inDevice)
}

// findBadBlocks returns the parts of ranges that neither this node nor a replica can supply, and records them.
func (e *Engine) findBadBlocks(ctx context.Context, ranges extent.Ranges) (extent.Ranges, error) {
	bad, err := disk.BadSectors(ctx, e.disk, e.idx.Unlogged(ranges))
	if err != nil {
		return nil, err
	}
	recorded := func() badblocks.State { return e.disk.BadBlocks() }
	found, err := badblocks.Find(ctx, bad, recorded, func(r extent.Range) (bool, error) {
		err := e.ReadAt(make([]byte, r.Len), r.Off)
		return err == nil, errors.Join(context.Cause(e.ctx), e.disk.Hang())
	})
	for _, r := range found {
		e.disk.NoteBadBlocks(r)
	}
	return found, err
}

// RepairBadBlocks reads the recorded bad blocks again, which repairs those that a member can supply by now.
func (e *Engine) RepairBadBlocks(ctx context.Context) error {
	_, err := e.findBadBlocks(ctx, e.BadBlocks())
	return err
}

// InheritBadBlocks records the ranges that the source of a clone lacks as bad blocks. No client has the device open.
func (e *Engine) InheritBadBlocks(ctx context.Context, ranges extent.Ranges) error {
	for _, r := range ranges {
		if err := e.checkRange(r.Off, r.Len); err != nil {
			return err
		}
	}
	return e.wb.AtExactPosition(ctx, e.hasPosition("record bad blocks"), func(logfile.Position) error {
		return e.diskWriter.Lose(disk.ByWriteback, ranges)
	})
}
