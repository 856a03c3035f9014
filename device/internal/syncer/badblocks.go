package syncer

import (
	"context"
	"errors"

	"mars/device/internal/disk"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
)

// skipBadBlocks handles an error of the source about the ranges of a chunk. If some of them are bad blocks at the
// source, skipBadBlocks passes these to Chunk.MarkBadBlocks, and returns the others. Otherwise it returns the error.
func (r *run) skipBadBlocks(chunk *disk.Chunk, ranges extent.Ranges, err error) (rest extent.Ranges, _ error) {
	var gone extent.Ranges
	if loss, ok := errors.AsType[*badblocks.Error](err); ok {
		gone = ranges.Intersect(loss.Ranges)
	}
	if gone == nil {
		return nil, err
	}
	if err := chunk.MarkBadBlocks(gone, r.only); err != nil {
		return nil, r.noteDiskError(err)
	}
	r.count(0, gone.Bytes())
	return ranges.Subtract(gone), nil
}

// compareAroundBadBlocks compares the pieces after a local read has failed with readErr. Blocks with bad or lost
// sectors count as different, so that the copy repairs them.
func (r *run) compareAroundBadBlocks(ctx context.Context, ranges extent.Ranges, piece int64, readErr error) (extent.Ranges, error) {
	sectors, err := disk.BadSectors(ctx, r.Disk, r.Index.Unlogged(ranges))
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil || sectors == nil {
		return nil, r.noteDiskError(readErr)
	}
	var blocks extent.Ranges
	for _, x := range sectors {
		blocks.Add(extent.Between(x.Off/blockSize*blockSize, (x.End()+blockSize-1)/blockSize*blockSize))
	}
	differ, err := r.comparePieces(ctx, ranges.Subtract(blocks), piece)
	return differ.Union(ranges.Intersect(blocks)), err
}
