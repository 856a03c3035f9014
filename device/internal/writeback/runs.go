package writeback

import (
	"cmp"
	"context"
	"sync"
	"time"

	"mars/device/internal/disk"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// run is one write to the disk: neighbouring extents that have data, or a range of zeros.
type run struct {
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

// nextUnit returns the unit that starts at c and the place after it. Its data fits into a buffer of disk.MaxRun bytes.
func nextUnit(m *extent.Map, c extent.Cursor, maxRuns int) (unit, extent.Cursor) {
	u := unit{at: c, off: m.At(c).Off}
	var bytes, room int64
	for u.runs < maxRuns && bytes < disk.MaxRun && m.At(c) != nil {
		r, next := nextRun(m, c)
		room += r.room()
		if u.runs > 0 && room > disk.MaxRun {
			break
		}
		u.runs++
		u.extents += r.n
		u.end = r.off + r.len
		bytes += r.len
		c = next
	}
	return u, c
}

// maxWindow is the most that a cycle maps of a log at a time, in bytes.
const maxWindow = 1 << 30

// writeExtents writes a frozen memtable part by part, so that only a window of its log has to be in the page cache. It
// returns when the device has all of the memtable; a flush has to follow.
func (w *Writeback) writeExtents(out disk.Cycle, l *extent.Memtable) error {
	w.idx.BeginWriteback()
	pace := w.newPacer(l)
	for part := range l.Parts(min(cmp.Or(w.cfg.Window, maxWindow), maxWindow)) {
		if err := w.writePart(out, &source{log: l.Log.Name, extents: part.Extents, view: w.viewOf(l.Log.Name, part)}, pace); err != nil {
			return err
		}
		w.cfg.Logs.Chain.Tail().Release(logfile.Position{Log: l.Log.Name, Offset: part.End})
	}
	return nil
}

// source has extents, and the log from which their payloads are read.
type source struct {
	log logfile.Name

	mu      sync.RWMutex  // held for reading while a job uses the rest, never during a call on the disk
	extents *extent.Map   // nil after close
	view    *logfile.View // nil: none
}

// close takes the source away from jobs that are left behind.
func (s *source) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.extents = nil
	if s.view != nil {
		s.view.Close()
	}
}

// unitAt returns the unit that starts at a cursor. The unit is empty at the end of the source.
func (s *source) unitAt(c extent.Cursor, maxRuns int) (unit, extent.Cursor) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.extents == nil || s.extents.At(c) == nil {
		return unit{}, c
	}
	return nextUnit(s.extents, c, maxRuns)
}

// writePart writes extents in device order, several units at a time, and closes src. If the disk hangs, it leaves its
// jobs behind.
func (w *Writeback) writePart(out disk.Cycle, src *source, pace *pacer) error {
	defer src.close()
	ctx, cancel := context.WithCancelCause(w.ctx)
	defer cancel(nil)
	units, ended := make(chan unit), make(chan struct{})
	var wg sync.WaitGroup
	for range w.cfg.Jobs {
		wg.Go(func() {
			if err := w.writeUnits(ctx, out, src, units); err != nil {
				cancel(err)
			}
		})
	}
	go func(c extent.Cursor) {
		for ctx.Err() == nil {
			u, next := src.unitAt(c, w.sizer.maxRuns())
			if u.runs == 0 {
				break
			}
			c = next
			pace.pause(ctx)
			select {
			case units <- u:
				pace.done += u.extents
			case <-ctx.Done():
			}
		}
		close(units)
		wg.Wait()
		close(ended)
	}(src.extents.First())
	w.jobsEnded = ended
	if err := w.awaitJobs(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// writeUnits is one job.
func (w *Writeback) writeUnits(ctx context.Context, out disk.Cycle, src *source, units <-chan unit) error {
	buf := disk.Buffers.Get().(*[disk.MaxRun]byte)
	defer disk.Buffers.Put(buf)
	var last unit
	var idleSince time.Time
	for u := range units {
		if ctx.Err() != nil {
			break
		}
		began := time.Now()
		if err := w.writeUnit(ctx, out, src, u, buf[:]); err != nil {
			return err
		}
		if err := w.waitUnit(out, last); err != nil {
			return err
		}
		if last.runs > 0 { // the first unit may have gone no further than the page cache
			w.sizer.observe(u.runs, began.Sub(idleSince), time.Since(began))
		}
		last = u
		idleSince = time.Now()
	}
	if ctx.Err() != nil {
		return nil
	}
	return w.waitUnit(out, last)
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

// waitUnit waits until the device has a unit. The zero unit is empty.
func (w *Writeback) waitUnit(out disk.Cycle, u unit) error {
	if u.runs == 0 {
		return nil
	}
	if err := out.WaitWriteOut(u.off, u.end-u.off); err != nil {
		return err
	}
	w.idx.AddWrittenBack(u.extents)
	return nil
}

// nextRun returns the run that starts at c and the place after it.
func nextRun(m *extent.Map, c extent.Cursor) (run, extent.Cursor) {
	x := m.At(c)
	r := run{n: 1, off: x.Off, len: x.Len, kind: x.Kind}
	c = m.Next(c)
	for y := m.At(c); y != nil && y.Off == r.off+r.len; y = m.At(c) {
		var joins bool
		if x.HasData() {
			joins = y.HasData() && r.len+y.Len <= disk.MaxRun
		} else {
			joins = y.Kind == x.Kind
		}
		if !joins {
			break
		}
		r.n++
		r.len += y.Len
		c = m.Next(c)
	}
	return r, c
}

func (r run) hasData() bool { return r.kind == extent.Plain || r.kind == extent.Packed }

// loadRun returns the next run, and reads its data into buf; see load.
func (w *Writeback) loadRun(ctx context.Context, src *source, c extent.Cursor, buf []byte, lost *extent.Ranges) (run, extent.Cursor, error) {
	src.mu.RLock()
	defer src.mu.RUnlock()
	if src.extents == nil {
		return run{}, c, context.Canceled
	}
	r, next := nextRun(src.extents, c)
	for i := 0; i < r.n && r.hasData(); i, c = i+1, src.extents.Next(c) {
		x := src.extents.At(c)
		if err := w.load(ctx, buf[x.Off-r.off:x.End()-r.off], src.log, src.view, x, lost); err != nil {
			return r, next, err
		}
	}
	return r, next, nil
}

// writeRun writes a run, also beside bad sectors.
func (w *Writeback) writeRun(ctx context.Context, out disk.Cycle, r run, buf []byte, lost extent.Ranges) error {
	failure := w.tryRun(out, r, buf, lost)
	if failure == nil {
		return nil
	}
	return w.repeatRun(ctx, out, r, buf, lost, failure)
}

// repeatRun writes a run again if bad sectors have caused its failure.
func (w *Writeback) repeatRun(ctx context.Context, out disk.Cycle, r run, buf []byte, lost extent.Ranges, failure error) error {
	if err := w.repairEdges(ctx, out, r, failure); err != nil {
		return err
	}
	return w.tryRun(out, r, buf, lost)
}

func (w *Writeback) tryRun(out disk.Cycle, r run, buf []byte, lost extent.Ranges) (err error) {
	switch {
	case r.hasData():
		err = out.WriteExcept(buf[:r.len], r.off, lost)
	default:
		err = out.Zero(w.ctx, r.off, r.len, r.kind == extent.Discard, func(int64) error {
			w.cfg.Yield(w.ctx)
			return nil
		})
	}
	w.countRun(r)
	return err
}

// countRun counts an attempt to write a run.
func (w *Writeback) countRun(r run) {
	w.rep.Counters.WritebackOps.Add(1)
	if r.hasData() {
		w.rep.Counters.WritebackBytes.Add(r.len)
	}
}
