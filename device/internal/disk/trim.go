package disk

import (
	"context"

	"mars/internal/format/volume"
	"mars/internal/storage/extent"
)

// minSkippedDiscard is the length in bytes from which an empty range is left out of a discard. One long discard is cheaper
// than many short ones.
const minSkippedDiscard = 64 << 20

// trim zeroes a range that may become a hole. It leaves out what is known to be empty.
func (d *Disk) trim(ctx context.Context, off, length int64, between func(at int64) error) error {
	t := d.emptyTracker()
	if t == nil || t.inheritedEnd.Load() != nil {
		return d.zero(ctx, off, length, true, between)
	}
	return d.zeroOnEachDisk(off, length, func(b *backing, p volume.Piece) error {
		r := trimmer{t, b, p.Addr - p.Off, between}
		end := p.Off + p.Len
		from, to := b.freeablePart(p.Off, end)
		if from >= to {
			return r.zeroUnknown(ctx, extent.Between(p.Off, end), false)
		}
		if err := r.zeroUnknown(ctx, extent.Between(p.Off, from), false); err != nil {
			return err
		}
		if err := r.zeroUnknown(ctx, extent.Between(from, to), true); err != nil {
			return err
		}
		return r.zeroUnknown(ctx, extent.Between(to, end), false)
	})
}

// freeablePart returns the part of a range that the disk zeroes without reading or writing; from >= to if there is none.
func (d *backing) freeablePart(off, end int64) (from, to int64) {
	if !d.canTrim() {
		return off, off
	}
	return wholeGranules(off, end, max(d.zeroing.granule, zeroAlign), d.zeroing.granuleStart)
}

// trimmer trims ranges of one disk.
type trimmer struct {
	empty   *emptyTracker
	disk    *backing
	shift   int64 // from an offset of the disk to its address
	between func(at int64) error
}

// zeroUnknown zeroes a range of the disk around its empty parts.
func (t trimmer) zeroUnknown(ctx context.Context, r extent.Range, freeable bool) error {
	done := r.Off
	for at := r.Off; at < r.End() && ctx.Err() == nil; {
		n, empty := t.empty.extent(t.disk, t.shift+at, t.shift+r.End())
		from, to := at, at+n
		at += n
		if freeable {
			from, to = t.disk.freeablePart(from, to)
		}
		if !empty || (freeable && to-from < minSkippedDiscard) {
			continue
		}
		if err := t.zero(ctx, done, from); err != nil {
			return err
		}
		done = to
		if from > r.Off {
			if err := t.step(done); err != nil {
				return err
			}
		}
	}
	return t.zero(ctx, done, r.End())
}

func (t trimmer) zero(ctx context.Context, off, end int64) error {
	return t.disk.zero(ctx, off, end-off, true, t.step)
}

func (t trimmer) step(off int64) error {
	if t.between == nil {
		return nil
	}
	return t.between(t.shift + off)
}
