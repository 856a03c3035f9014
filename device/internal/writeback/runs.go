package writeback

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"mars/device/internal/disk"
	"mars/internal/format/extent"
	"mars/logfile"
)

// run is one write to the disk: neighbouring extents that have data, or a range of zeros.
type run struct {
	at       extent.Cursor
	n        int
	off, len int64
	kind     extent.Kind
}

// unit is a group of neighbouring runs, which one job writes and waits for at a time.
type unit struct {
	at       extent.Cursor
	runs     int
	extents  int
	off, end int64
}

// Bounds of a unit. Each job has at most two units in flight, so these also bound what a
// FLUSH of a client has to wait for.
const (
	unitRuns  = 8
	unitBytes = disk.MaxRun
)

func nextUnit(m *extent.Map, c extent.Cursor) (unit, extent.Cursor) {
	u := unit{at: c, off: m.At(c).Off}
	for bytes := int64(0); u.runs < unitRuns && bytes < unitBytes && m.At(c) != nil; u.runs++ {
		var r run
		r, c = nextRun(m, c)
		u.extents += r.n
		u.end = r.off + r.len
		bytes += r.len
	}
	return u, c
}

// maxWindow is the most that a cycle maps of a log at a time, in bytes.
const maxWindow = 1 << 30

// writeExtents writes a frozen layer part by part, so that only a window of its log has to be in the page cache. It
// returns when the device has all of the layer; a flush has to follow.
func (w *Writeback) writeExtents(out disk.Cycle, l *extent.Layer) error {
	w.idx.BeginWriteback()
	pace := w.newPacer(l)
	for part := range l.Parts(min(cmp.Or(w.cfg.Window, maxWindow), maxWindow)) {
		src := source{l.Log.Name, part.Extents, w.viewOf(l.Log.Name, part)}
		err := w.writePart(out, src, pace)
		if src.view != nil {
			src.view.Close()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// source has extents, and the log from which their payloads are read.
type source struct {
	log     logfile.Name
	extents *extent.Map
	view    *logfile.View // nil: none
}

// writePart writes extents in device order, several units at a time.
func (w *Writeback) writePart(out disk.Cycle, src source, pace *pacer) error {
	ctx, cancel := context.WithCancelCause(w.ctx)
	defer cancel(nil)
	units := make(chan unit)
	var wg sync.WaitGroup
	for range w.cfg.Jobs {
		wg.Go(func() {
			buf := disk.Buffers.Get().(*[disk.MaxRun]byte)
			defer disk.Buffers.Put(buf)
			var last unit
			for u := range units {
				if ctx.Err() != nil {
					continue
				}
				err := w.writeUnit(out, src, u, buf[:])
				if err == nil {
					err = w.waitUnit(last)
				}
				if err != nil {
					cancel(err)
				}
				last = u
			}
			if ctx.Err() == nil {
				if err := w.waitUnit(last); err != nil {
					cancel(err)
				}
			}
		})
	}
	m := src.extents
	for c := m.First(); m.At(c) != nil && ctx.Err() == nil; {
		var u unit
		u, c = nextUnit(m, c)
		pace.pause(ctx)
		select {
		case units <- u:
			pace.done += u.extents
		case <-ctx.Done():
		}
	}
	close(units)
	wg.Wait()
	return context.Cause(ctx)
}

// minViewExtents is the number of extents below which they are read faster one by one than through a mapping.
const minViewExtents = 256

// viewOf maps the log of a part. It returns nil if that is not possible, or does not pay: few extents are left, or most
// of the log was overwritten.
func (w *Writeback) viewOf(log logfile.Name, p extent.Part) *logfile.View {
	if p.Extents.Count < minViewExtents || p.Extents.Bytes < (p.End-p.Start)/8 {
		return nil
	}
	view, err := w.cfg.Logs.Chain.View(log, p.Start, p.End)
	if err != nil {
		return nil
	}
	return view
}

func (w *Writeback) writeUnit(out disk.Cycle, src source, u unit, buf []byte) error {
	c := u.at
	for range u.runs {
		var r run
		r, c = nextRun(src.extents, c)
		if err := w.writeRun(out, src, r, buf); err != nil {
			return err
		}
	}
	return w.cfg.Disk.StartWriteOut(u.off, u.end-u.off)
}

// waitUnit waits until the device has a unit. The zero unit is empty.
func (w *Writeback) waitUnit(u unit) error {
	if u.runs == 0 {
		return nil
	}
	if err := w.cfg.Disk.WaitWriteOut(u.off, u.end-u.off); err != nil {
		return err
	}
	w.idx.AddWrittenBack(u.extents)
	return nil
}

// nextRun returns the run that starts at c and the place after it.
func nextRun(m *extent.Map, c extent.Cursor) (run, extent.Cursor) {
	x := m.At(c)
	r := run{at: c, n: 1, off: x.Off, len: x.Len, kind: x.Kind}
	c = m.Next(c)
	for y := m.At(c); y != nil && y.Off == r.off+r.len; y = m.At(c) {
		if x.HasData() != y.HasData() || (!x.HasData() && y.Kind != x.Kind) || (x.HasData() && r.len+y.Len > disk.MaxRun) {
			break
		}
		r.n++
		r.len += y.Len
		c = m.Next(c)
	}
	return r, c
}

func (w *Writeback) writeRun(out disk.Cycle, src source, r run, buf []byte) error {
	data := r.kind == extent.Plain || r.kind == extent.Packed
	if data {
		buf = buf[:r.len]
		c := r.at
		for range r.n {
			x := src.extents.At(c)
			if err := w.cfg.Logs.Read(w.ctx, buf[x.Off-r.off:x.End()-r.off], src.log, src.view, x); err != nil {
				return fmt.Errorf("writeback: %w", err)
			}
			c = src.extents.Next(c)
		}
	}
	var err error
	switch {
	case data:
		err = out.Write(buf, r.off)
		w.rep.Counters.WritebackBytes.Add(r.len)
	default:
		err = out.Zero(w.ctx, r.off, r.len, r.kind == extent.Discard, func(int64) error {
			w.cfg.Yield(w.ctx)
			return nil
		})
	}
	w.rep.Counters.WritebackOps.Add(1)
	return err
}
