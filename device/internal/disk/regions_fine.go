package disk

import (
	"iter"

	"mars/internal/format/granule"
)

// The fine record of a RegionTracker is a bitmapFile with all writes from the start of emergency mode until every
// member has them. That includes the logs after the gap, because they are not kept for a member before it.
//
// The bitmap counts only while writtenHead.FineLogs is set. Version 0.4 does not maintain it, and drops that field when
// it opens the disk. Unless a method takes mu itself, mu is held and the table is valid.

// fineSuffix follows the path of the table in that of the bitmap.
const fineSuffix = "-fine"

func (w *RegionTracker) fineGranule() int64 { return granule.Fine(w.table.Size, w.minFine) }

// openFine adapts the bitmap to the size of the device. If it is in use, its marks become durable: after a kill of
// marsd they may be in the page cache only. Otherwise only its space is reserved.
func (w *RegionTracker) openFine() error {
	size, unit := w.table.Size, w.fineGranule()
	if w.table.FineLogs == 0 {
		if !w.fine.fits(size, unit) {
			_ = w.fine.store(NewDirtyBitmap(size, unit)) // beginFine tries again
		}
		return nil
	}
	m, err := w.fine.load()
	if err == nil {
		err = w.fine.store(m.resized(size, unit))
	}
	return w.dropFineAfter(err)
}

// beginFine starts the fine record with the gap before log seq, unless it is in use. The caller writes the head.
func (w *RegionTracker) beginFine(seq int) {
	t := w.table
	if t.FineLogs > 0 {
		return
	}
	if err := w.fine.store(NewDirtyBitmap(t.Size, w.fineGranule())); err != nil {
		w.reportFine(err)
		return
	}
	lastGap := t.UnmarkedGap
	for _, m := range t.marks {
		lastGap = max(lastGap, int(m[InGap]))
	}
	t.FineGaps, t.FineLogs = lastGap+1, seq
}

// updateFine takes mu, and calls change if the fine record is in use. After an error the disk must not be written.
func (w *RegionTracker) updateFine(change func() error) error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.invalidReason != nil:
		return w.remove()
	case w.table.FineLogs == 0:
		return nil
	}
	return w.dropFineAfter(change())
}

// markFine takes mu, and stores durably that ranges are going to be written.
func (w *RegionTracker) markFine(how int, ranges iter.Seq2[int64, int64]) error {
	return w.updateFine(func() error { return w.fine.mark(ranges, how == InGap) })
}

// dropFineAfter ends the fine record durably if err is not nil.
func (w *RegionTracker) dropFineAfter(err error) error {
	if err == nil {
		return nil
	}
	w.reportFine(err)
	return w.write(0, w.table.endFine())
}

// endFine marks the bitmap as unused, and returns the sectors to write.
func (t *writtenTable) endFine() (sectors []int) {
	if t.FineLogs == 0 {
		return nil
	}
	t.FineGaps, t.FineLogs = 0, 0
	return []int{0}
}

// loadFine returns the bitmap if it has all writes for AddSince, and nil otherwise.
func (w *RegionTracker) loadFine(how, seq int) *DirtyBitmap {
	t := w.table
	if t.FineLogs == 0 || (how == InLog && seq < t.FineLogs) || (how == InGap && seq < t.FineGaps) {
		return nil
	}
	m, err := w.fine.load()
	if err != nil {
		w.reportFine(err)
	}
	return m
}

// reportFine stores an error of the bitmap for Writer.FineRecordError.
func (w *RegionTracker) reportFine(err error) { w.fineErr.Store(&err) }
