package writeback

import (
	"context"
	"sync/atomic"
	"time"

	"mars/device/internal/disk"
	"mars/internal/storage/extent"
)

// The most runs of a unit. A FLUSH or read of a client can have to wait for two units of each job, so only a fast disk
// gets units that are long enough for a batch of direct writes.
const (
	slowUnitRuns = 8
	fastUnitRuns = 32
)

// A disk is fast once fastStreak units have taken less than fastRunTime for each run, and until a unit takes longer.
const (
	fastStreak  = 16
	fastRunTime = time.Millisecond
)

// unitSizer chooses the length of units by the speed of the disk. It is safe for concurrent use.
type unitSizer struct{ streak atomic.Int64 }

// observe takes the times of a job: it was idle, and then busy with writing some runs and waiting for its previous unit.
// A short wait after a long idle time proves nothing, because a slow disk has also written that unit by then.
func (s *unitSizer) observe(runs int, idle, busy time.Duration) {
	limit := time.Duration(max(runs, slowUnitRuns)) * fastRunTime
	switch {
	case busy >= limit:
		s.streak.Store(0)
	case idle+busy < limit:
		s.streak.Add(1)
	}
}

func (s *unitSizer) maxRuns() int {
	if s.streak.Load() >= fastStreak {
		return fastUnitRuns
	}
	return slowUnitRuns
}

// room returns the bytes that a run takes in the buffer of its unit, in which each run is aligned for direct I/O.
func (r run) room() int64 {
	if !r.hasData() {
		return 0
	}
	return (r.len + disk.BlockSize - 1) &^ (disk.BlockSize - 1)
}

// writeUnit gathers the data of a unit in buf, and writes it as a batch. Zeroes and runs with lost parts divide that.
func (w *Writeback) writeUnit(ctx context.Context, out disk.Cycle, src *source, u unit, buf []byte) error {
	batch := make([]disk.Run, 0, u.runs)
	c := u.at
	for range u.runs {
		var lost extent.Ranges
		r, next, err := w.loadRun(ctx, src, c, buf, &lost)
		if err != nil {
			return err
		}
		c = next
		if r.hasData() && len(lost) == 0 {
			batch = append(batch, disk.Run{Data: buf[:r.len], Off: r.off})
			buf = buf[r.room():]
			continue
		}
		if err := w.writeBatch(ctx, out, batch); err != nil {
			return err
		}
		batch = batch[:0]
		if err := w.writeRun(ctx, out, r, buf, lost); err != nil {
			return err
		}
	}
	if err := w.writeBatch(ctx, out, batch); err != nil {
		return err
	}
	return out.StartWriteOut(u.off, u.end-u.off)
}

// writeBatch writes runs together, and singly those that are left. Like writeRun it repairs bad sectors.
func (w *Writeback) writeBatch(ctx context.Context, out disk.Cycle, batch []disk.Run) (err error) {
	if len(batch) == 0 {
		return nil
	}
	out.WriteBatch(batch)
	for _, b := range batch {
		r := run{off: b.Off, len: int64(len(b.Data)), kind: extent.Plain}
		switch {
		case b.Err != nil:
			w.countRun(r)
			err = w.repeatRun(ctx, out, r, b.Data, nil, b.Err)
		case b.Written:
			w.countRun(r)
		default:
			err = w.writeRun(ctx, out, r, b.Data, nil)
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx) // a job that was left behind goes no further
}
