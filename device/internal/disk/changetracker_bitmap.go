package disk

import (
	"iter"

	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
)

// The dirty bitmap of a ChangeTracker is a bitmapFile with all writes, logged or not, that some member may have to get
// by a resync. Tracking starts with emergency mode, or for a member that is far behind (changetracker_extend.go). It
// outlasts a change of the primary, and stops when every member has these writes.
//
// The bitmap counts only while changeTableHeader.BitmapLogs is set. Version 0.4 does not maintain it, and drops that field
// when it opens the disk. Unless a method takes mu itself, mu is held and the table is valid.

// bitmapSuffix follows the path of the table in that of the bitmap.
const bitmapSuffix = "-fine"

func (w *ChangeTracker) bitmapGranule() int64 { return extent.FineGranule(w.table.Size, w.minGranule) }

// openBitmap adapts the bitmap to the size of the device. If it is in use, its bits become durable: after a kill of
// marsd they may be in the page cache only. Otherwise only its space is reserved.
func (w *ChangeTracker) openBitmap() error {
	size, unit := w.table.Size, w.bitmapGranule()
	if w.table.BitmapLogs == 0 {
		if !w.bitmap.fits(size, unit) {
			_ = w.bitmap.store(NewDirtyBitmap(size, unit)) // beginBitmap tries again
		}
		return nil
	}
	m, err := w.bitmap.load()
	if err == nil {
		err = w.bitmap.store(m.resized(size, unit))
	}
	return w.dropBitmapAfter(err)
}

// beginBitmap makes the bitmap get all writes from the gap before log seq on. The caller writes the header.
func (w *ChangeTracker) beginBitmap(seq int) {
	t := w.table
	if t.BitmapLogs > 0 {
		t.BitmapLogs = min(t.BitmapLogs, seq)
		return
	}
	if err := w.bitmap.store(NewDirtyBitmap(t.Size, w.bitmapGranule())); err != nil {
		w.reportBitmapError(err)
		return
	}
	w.bitmapsBegun++
	w.sectors = blockquery.NewSectorSet()
	lastGap := t.UnmarkedGap
	for _, m := range t.entries {
		lastGap = max(lastGap, int(m[InGap]))
	}
	t.BitmapGaps, t.BitmapLogs = lastGap+1, seq
}

// updateBitmap takes mu, and calls change if the bitmap is in use. After an error the disk must not be
// written.
func (w *ChangeTracker) updateBitmap(change func() error) error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.invalidReason != nil:
		return w.remove()
	case w.table.BitmapLogs == 0:
		return nil
	}
	return w.dropBitmapAfter(change())
}

// markBitmap takes mu, and stores durably that ranges are going to be written.
func (w *ChangeTracker) markBitmap(kind WriteKind, ranges iter.Seq2[int64, int64]) error {
	return w.updateBitmap(func() error {
		for off, length := range ranges {
			w.sectors.Add(extent.Range{Off: off, Len: length})
		}
		return w.bitmap.mark(ranges, kind == InGap)
	})
}

// dropBitmapAfter durably invalidates the bitmap if err is not nil.
func (w *ChangeTracker) dropBitmapAfter(err error) error {
	if err == nil {
		return nil
	}
	w.reportBitmapError(err)
	return w.write(0, w.endBitmap(w.table))
}

// endBitmap marks the bitmap as unused, and returns the sectors to write.
func (w *ChangeTracker) endBitmap(t *changeTable) (sectors []int) {
	w.sectors = nil
	if t.BitmapLogs == 0 {
		return nil
	}
	t.BitmapGaps, t.BitmapLogs = 0, 0
	return []int{0}
}

// loadBitmap returns the bitmap if it has all writes for AddSince, and nil otherwise.
func (w *ChangeTracker) loadBitmap(kind WriteKind, seq int) *DirtyBitmap {
	t := w.table
	beganLater := (kind == InLog && seq < t.BitmapLogs) || (kind == InGap && seq < t.BitmapGaps)
	if t.BitmapLogs == 0 || beganLater {
		return nil
	}
	m, err := w.bitmap.load()
	if err != nil {
		w.reportBitmapError(err)
		return nil
	}
	m.sectors = w.sectors
	return m
}

// reportBitmapError stores an error of the bitmap for Writer.BitmapError.
func (w *ChangeTracker) reportBitmapError(err error) { w.bitmapErr.Store(&err) }
