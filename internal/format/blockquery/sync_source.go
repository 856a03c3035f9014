package blockquery

import (
	"context"
	"slices"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
)

// SyncSource is the device that the initial sync or a resync copies from.
type SyncSource interface {
	// Ask appends the answer to dst. end is the end of the log, observed after the device was read, and durable. Ask
	// blocks, is idempotent, and can be called concurrently. With an error it can return the beginning of the answer.
	// If no member can supply a part of the ranges, it returns a *badblocks.Error, and end is valid.
	Ask(ctx context.Context, q SyncQuery, dst []byte) (answer []byte, end logrecord.Position, err error)
}

// RangeSource is a source that needs a request for each range. Each call also returns the end of the log, as Ask does.
type RangeSource interface {
	Digests(ctx context.Context, key []byte, off, length, chunk int64) ([]Sum, logrecord.Position, error)
	Read(ctx context.Context, off int64, p []byte) (logrecord.Position, error)
}

// zeroSource is a RangeSource that can tell where its device has only zeroes.
type zeroSource interface {
	Zeros(ctx context.Context, off, length int64) (int64, logrecord.Position, error)
}

// ByRange adapts a RangeSource to the interface SyncSource. It takes one query for extents at a time.
type ByRange struct {
	RangeSource
	assumed int64 // length of the last extent
}

// A RangeSource tells only where data begins. Its assumed length grows while no zeros are found.
const minAssumed, maxAssumed = 4 << 20, 256 << 20

// Ask implements SyncSource.
func (s *ByRange) Ask(ctx context.Context, q SyncQuery, dst []byte) (_ []byte, end logrecord.Position, err error) {
	for _, r := range q.Ranges {
		var at logrecord.Position
		switch q.Kind {
		case Read:
			n := len(dst)
			dst = slices.Grow(dst, int(r.Len))[:n+int(r.Len)]
			at, err = s.Read(ctx, r.Off, dst[n:])
		case Digests:
			var sums []Sum
			sums, at, err = s.Digests(ctx, q.Key, r.Off, r.Len, q.Piece)
			for _, sum := range sums {
				dst = append(dst, sum[:]...)
			}
		case Extents:
			r, at = s.firstExtent(ctx, r)
			dst = AppendExtent(dst, r)
		}
		if err != nil {
			return nil, end, err
		}
		if extent.After(at, end) {
			end = at
		}
	}
	return dst, end, nil
}

// firstExtent returns the first part of a range that may have data. After an error it begins at the start.
func (s *ByRange) firstExtent(ctx context.Context, r extent.Range) (extent.Range, logrecord.Position) {
	finder, ok := s.RangeSource.(zeroSource)
	if !ok {
		return r, logrecord.Position{}
	}
	zeros, end, err := finder.Zeros(ctx, r.Off, r.Len)
	if err != nil {
		zeros, end = 0, logrecord.Position{}
	}
	if zeros >= maxAssumed {
		s.assumed = 0
	}
	s.assumed = min(max(2*s.assumed, minAssumed), maxAssumed)
	return extent.Between(min(r.Off+zeros, r.End()), min(r.Off+zeros+s.assumed, r.End())), end
}
