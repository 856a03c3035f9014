package syncer

import (
	"context"
	"slices"

	"mars/device/internal/disk"
	"mars/device/internal/request"
	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
)

// Content is the device of this node. The source and the receiver of a resync both read it by queries.
type Content struct {
	ReadAt func(p []byte, off int64) error
	// Extent returns the first part of [off, end) that is either known to be zero or not.
	Extent func(off, end int64) (length int64, zero bool)
	// FindBadBlocks returns the parts of ranges that no member can supply. Only a source has it.
	FindBadBlocks func(context.Context, extent.Ranges) (extent.Ranges, error)
}

// ShownExtent implements Content.Extent for the disk of a receiver, together with the logged writes of an index.
func ShownExtent(idx *extent.Index, d *disk.Disk, off, end int64) (length int64, zero bool) {
	p := idx.First(off, end)
	if p.Log != nil {
		return p.Len, !p.HasData()
	}
	length, state := d.ShownState(off, p.End())
	return length, state&request.StateZero != 0
}

// minHoleSearch is the length below which a range is read without a search for holes, which can cost more.
const minHoleSearch = 256 << 10

// Answer appends the answer to a valid query.
func (c Content) Answer(ctx context.Context, q blockquery.SyncQuery, dst []byte) ([]byte, error) {
	switch q.Kind {
	case blockquery.Digests:
		return c.digests(ctx, q, dst)
	case blockquery.Extents:
		return c.extents(ctx, q.Ranges[0], dst)
	case blockquery.BadBlocks:
		return c.badBlocks(ctx, q.Ranges, dst)
	}
	dst = slices.Grow(dst, int(q.Ranges.Bytes()))
	for _, r := range q.Ranges {
		at := len(dst)
		dst = dst[:at+int(r.Len)]
		if err := c.ReadAt(dst[at:], r.Off); err != nil {
			return nil, err
		}
	}
	return dst, nil
}

func (c Content) digests(ctx context.Context, q blockquery.SyncQuery, dst []byte) (_ []byte, err error) {
	buf := disk.Buffers.Get().(*[disk.MaxRun]byte)
	defer disk.Buffers.Put(buf)
	var known extent.Range // the last result of Extent
	var zero bool
	for r := range q.Ranges.Pieces(disk.MaxRun / q.Piece * q.Piece) {
		if r.Off >= known.End() && r.Len >= minHoleSearch {
			known.Off = r.Off
			known.Len, zero = c.Extent(r.Off, q.Ranges[len(q.Ranges)-1].End())
		}
		switch {
		case ctx.Err() != nil:
			err = context.Cause(ctx)
		case zero && r.End() <= known.End():
			dst = append(dst, make([]byte, (r.Len+q.Piece-1)/q.Piece*blockquery.SumLen)...)
		default:
			if err = c.ReadAt(buf[:r.Len], r.Off); err == nil {
				dst, err = blockquery.AppendSums(dst, q.Key, buf[:r.Len], q.Piece)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return dst, nil
}

func (c Content) badBlocks(ctx context.Context, ranges extent.Ranges, dst []byte) ([]byte, error) {
	found, err := c.FindBadBlocks(ctx, ranges)
	for _, r := range found {
		dst = blockquery.AppendExtent(dst, r)
	}
	return dst, err
}

// extents lists a bounded number of extents, also if the index has millions.
func (c Content) extents(ctx context.Context, r extent.Range, dst []byte) ([]byte, error) {
	var data extent.Ranges
	off := r.Off
	for i := 0; off < r.End() && i < blockquery.MaxExtents && ctx.Err() == nil; i++ {
		length, zero := c.Extent(off, r.End())
		if !zero {
			data.Add(extent.Range{Off: off, Len: length})
		}
		off += length
	}
	for _, x := range append(data, extent.Range{Off: off}) {
		dst = blockquery.AppendExtent(dst, x)
	}
	return dst, context.Cause(ctx)
}
