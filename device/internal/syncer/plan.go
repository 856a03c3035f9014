package syncer

import (
	"context"

	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
)

// plan passes the ranges that can differ to compare, in order.
func (p *pipeline) plan(ctx context.Context, from int64) error {
	b := batcher{maxBytes: min(p.Window, maxDigests*min(p.Fine, blockSize)), emit: p.compare}
	for off := p.only.NextMarked(from, p.size); off < p.size; off = p.only.NextMarked(off, p.size) {
		marked := extent.Between(off, p.only.NextUnmarked(off, p.size))
		off = marked.End()
		var err error
		// Extents save no round trip for a short range, and no comparison on a disk that shows no holes.
		n, hides := p.Disk.HidesHoles(marked.Off, off)
		short := marked.Len <= compareJobs*p.Window
		showsNoHoles := hides && n == marked.Len
		if short || showsNoHoles {
			err = b.add(marked)
		} else {
			err = p.addExtents(ctx, &b, marked)
		}
		if err != nil {
			return err
		}
	}
	return b.close()
}

// addExtents adds the parts of a range that may have data at the source or here.
func (p *pipeline) addExtents(ctx context.Context, b *batcher, r extent.Range) error {
	for r.Len > 0 {
		answer, err := p.ask(ctx, blockquery.SyncQuery{Kind: blockquery.Extents, Ranges: extent.Ranges{r}}, nil)
		if err != nil {
			return err
		}
		data, end, err := blockquery.DecodeExtents(answer, r)
		if err != nil {
			return err
		}
		data.Add(p.badBlocks)
		for part, hasData := range data.Split(extent.Between(r.Off, end)) {
			if hasData {
				err = b.add(part)
			} else {
				err = p.addLocalExtents(b, part)
			}
			if err != nil {
				return err
			}
		}
		r = extent.Between(end, r.End())
	}
	return nil
}

// addLocalExtents is addExtents for a range that is empty at the source.
func (p *pipeline) addLocalExtents(b *batcher, r extent.Range) error {
	for off := r.Off; off < r.End(); {
		length, zero := p.Local.Extent(off, r.End())
		if zero {
			p.count(length, 0)
		} else if err := b.add(extent.Range{Off: off, Len: length}); err != nil {
			return err
		}
		off += length
	}
	return nil
}

// batcher collects ascending ranges into queries of a limited size.
type batcher struct {
	maxBytes int64
	emit     func(extent.Ranges) error

	ranges extent.Ranges
	bytes  int64
}

func (b *batcher) add(r extent.Range) error {
	for r.Len > 0 {
		n := min(r.Len, b.maxBytes-b.bytes)
		b.ranges.Add(extent.Range{Off: r.Off, Len: n})
		r, b.bytes = extent.Between(r.Off+n, r.End()), b.bytes+n
		if b.bytes < b.maxBytes && len(b.ranges) < maxRanges {
			break
		}
		if err := b.close(); err != nil {
			return err
		}
	}
	return nil
}

// close emits the ranges that were collected.
func (b *batcher) close() error {
	ranges := b.ranges
	b.ranges = nil
	b.bytes = 0
	if ranges == nil {
		return nil
	}
	return b.emit(ranges)
}
