package disk

import (
	"context"
	"errors"
	"sync"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/format/extent"
)

// BeginBypass prepares emergency mode, in the gap between the logs of numbers left and next. It stores that the writes
// of the gap are unknown, drops all samples and ends a hold. Until EndBypass, writes are recorded in memory, in parts
// of granule bytes.
func (w *Writer) BeginBypass(left, next int, granule int64) error {
	if err := errors.Join(w.cfg.Regions.beginLogGap(next), w.cfg.Evidence.Discard(), w.dev.emptyTracker().forgetUnlogged()); err != nil {
		return err
	}
	w.EndHold(report.ErrDirect)
	w.bypassed.start(left, w.cfg.Size(), granule)
	return nil
}

// Bypass executes a request in emergency mode. It zeroes a long range in steps, and calls between with the start of
// each step but the first. An error of between ends it.
func (w *Writer) Bypass(ctx context.Context, op *request.Op, between func(at int64) error) error {
	begin := func(at int64) error {
		w.bypassed.add(at, op.Off+op.Len-at) // before the write, which may fail half way
		return w.announce(ByEmergency, at, op.Off+op.Len-at)
	}
	if err := begin(op.Off); err != nil {
		return err
	}
	if op.Kind == request.OpWrite || op.NoHole {
		if err := w.dev.emptyTracker().forgetUnlogged(extent.Range{Off: op.Off, Len: op.Len}); err != nil {
			return err
		}
	}
	if op.Kind == request.OpWrite {
		_, err := w.dev.WriteAt(op.Data, op.Off)
		return err
	}
	return w.dev.zero(ctx, op.Off, op.Len, op.Kind == request.OpTrim || !op.NoHole, func(at int64) error {
		if err := between(at); err != nil {
			return err
		}
		return begin(at) // another gap may have begun meanwhile
	})
}

// EndBypass stores which regions were written in the gap before log next. No call of Bypass may be running.
func (w *Writer) EndBypass(next int) error {
	past := w.bypassed.marked()
	if past == nil {
		return nil
	}
	return w.cfg.Regions.endLogGap(next, past.ranges())
}

// AddBypassed marks in m all writes in emergency mode since the log of number after. It reports whether the Writer
// knows them.
func (w *Writer) AddBypassed(m *DirtyBitmap, after int) bool { return w.bypassed.addTo(m, after) }

// bypassWrites records which parts of the device were written in emergency mode, more exactly than RegionTracker does.
// It lasts as long as the engine. One bitmap serves all gaps: a sync that needs only the latest gap compares too much,
// but the number of gaps costs no memory.
type bypassWrites struct {
	mu         sync.Mutex
	firstAfter int          // number of the log before the first gap
	bitmap     *DirtyBitmap // nil: not known
}

// start begins a gap that follows the log with the number after.
func (d *bypassWrites) start(after int, size, granule int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bitmap == nil || d.bitmap.size != size {
		d.firstAfter, d.bitmap = after, NewDirtyBitmap(size, granule)
	}
}

// add marks a range that is going to be written in emergency mode.
func (d *bypassWrites) add(off, length int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.bitmap == nil:
	case off+length > d.bitmap.size: // the device has grown
		d.bitmap = nil
	default:
		d.bitmap.Add(off, length)
	}
}

// marked returns the bitmap, nil if the writes are not known. No write in emergency mode may be running.
func (d *bypassWrites) marked() *DirtyBitmap {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.bitmap
}

// addTo marks in m all writes in emergency mode since the log of number after. It reports whether they are known.
func (d *bypassWrites) addTo(m *DirtyBitmap, after int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.bitmap != nil && after >= d.firstAfter && m.Union(d.bitmap) == nil
}
