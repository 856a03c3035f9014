package disk

import (
	"context"
	"errors"
	"sync"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
)

// BeginBypass prepares emergency mode, in the gap between the logs of numbers left and next. It stores that the gap
// begins, drops all samples and checksums, and ends a freeze. Its writes are also recorded in memory, in parts of
// granule bytes.
func (w *Writer) BeginBypass(left, next int, granule int64) error {
	if err := errors.Join(w.cfg.Regions.beginLogGap(next), w.cfg.Fingerprint.Discard(), w.dev.emptyTracker().forgetUnlogged()); err != nil {
		return err
	}
	w.EndFreeze(report.ErrDirect)
	w.CancelBlockRepairs()
	if err := w.dev.DropChecksums(report.ErrDirect); err != nil { // no dirty zone would tell what a power cut has torn
		return err
	}
	w.bypassed.start(left, w.cfg.Size(), granule)
	return nil
}

// RecordBypass stores durably that ops are going to bypass the log in the present gap. Concurrent calls share a sync.
// RecordBypass invalidates a record that it cannot write. If the invalidation fails, it returns an error, and the
// caller must not execute ops.
func (w *Writer) RecordBypass(ops []request.Op) error {
	for i := range ops {
		w.bypassed.add(ops[i].Off, ops[i].Len)
	}
	w.bypassed.storing.Lock()
	defer w.bypassed.storing.Unlock()
	return w.cfg.Regions.markBitmap(InGap, offsetsAndLengths(w.bypassed.takePending()))
}

// BitmapError returns, once, why the bitmap of the ChangeTracker could not be written or read.
func (w *Writer) BitmapError() error {
	if r := w.cfg.Regions; r != nil {
		if err := r.bitmapErr.Swap(nil); err != nil {
			return *err
		}
	}
	return nil
}

// Bypass executes a request in emergency mode, after RecordBypass. It zeroes a long range in steps, and calls between
// with the start of each step but the first. An error of between stops it.
func (w *Writer) Bypass(ctx context.Context, op *request.Op, between func(at int64) error) error {
	begin := func(at int64) error { return w.announce(ByEmergency, at, op.Off+op.Len-at) }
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
		return begin(at)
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

// ForgetGaps drops the dirty bitmap, so that the next gap starts an empty one. The entries of the regions stay.
// Emergency mode is off.
func (w *Writer) ForgetGaps() error {
	w.bypassed.forget()
	return w.cfg.Regions.update(w.cfg.Regions.endBitmap)
}

// AddBypassed marks in m all writes in emergency mode since the log of number after. It reports whether the Writer
// knows them.
func (w *Writer) AddBypassed(m *DirtyBitmap, after int) bool { return w.bypassed.addTo(m, after) }

// bypassWrites records in memory which parts of the device were written in emergency mode, so that they are known even
// if the files of the ChangeTracker fail. One bitmap serves all gaps until ForgetGaps: a resync that needs only the
// latest gap compares too much, but the number of gaps costs no memory.
type bypassWrites struct {
	storing wait.Mutex // held from takePending until these ranges are durable

	mu         sync.Mutex
	firstAfter int            // number of the log before the first gap
	bitmap     *DirtyBitmap   // nil: not known
	pending    []extent.Range // not yet passed to the ChangeTracker
}

// start begins a gap that follows the log with the number after.
func (d *bypassWrites) start(after int, size, granule int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bitmap == nil {
		d.firstAfter, d.bitmap = after, NewDirtyBitmap(size, granule)
	}
}

// add marks a range that is going to be written in emergency mode.
func (d *bypassWrites) add(off, length int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bitmap != nil {
		d.bitmap.Add(off, length)
		d.pending = append(d.pending, extent.Range{Off: off, Len: length})
	}
}

func (d *bypassWrites) takePending() (list []extent.Range) {
	d.mu.Lock()
	defer d.mu.Unlock()
	list, d.pending = d.pending, nil
	return list
}

// resize is called before the device grows.
func (d *bypassWrites) resize(size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bitmap != nil && size > d.bitmap.size {
		d.bitmap = d.bitmap.resized(size, d.bitmap.granule)
	}
}

func (d *bypassWrites) forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.bitmap = nil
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
	if d.bitmap == nil || after < d.firstAfter {
		return false
	}
	m.addAll(d.bitmap)
	return true
}
