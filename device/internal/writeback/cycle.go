package writeback

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"mars/device/internal/logio"
	"mars/device/internal/report"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/logfile"
)

// nextMemtable returns the oldest memtable, frozen, if it is time to write it. Otherwise due says when to check again, 0 if
// nothing is dirty.
func (w *Writeback) nextMemtable() (l *extent.Memtable, due time.Duration) {
	l = w.idx.Oldest(func(l *extent.Memtable) bool {
		hurried := w.hurried.Swap(false)
		if l.Empty() {
			return false
		}
		due = min(w.dirtyAge(l)-time.Since(l.DirtySince), w.untilPause(l))
		begins := hurried || w.forced.Load() > 0 || due <= 0 || w.idx.Large(l)
		if begins {
			w.trickle.charge(l)
		}
		return begins
	})
	return l, due
}

// RunCycle writes the oldest memtable to the disk if it is time, and reports success. If it is not, due says when to
// check again.
func (w *Writeback) RunCycle() (did, ok bool, due time.Duration) {
	w.cfg.Writer.Turn.Lock()
	defer w.cfg.Writer.Turn.Unlock()
	if held, due := w.checkFreeze(); held {
		return false, false, due
	}
	l, due := w.nextMemtable()
	if l == nil {
		w.cfg.Writer.SampleWide()
		return false, false, due
	}
	full := w.DiskFull()
	if full {
		w.idx.JoinTrims(l, w.cfg.Snapshots.Needs)
	}
	journal, err := w.writeMemtable(l, full)
	journal = journal && !errors.Is(err, snapshot.ErrDiskAway)
	if !journal {
		err = w.cfg.Disk.DetectFullPool(err)
	}
	if w.ctx.Err() != nil {
		return true, false, 0
	}
	w.mu.Lock()
	was := w.diskErr != nil || w.checkpointerErr != nil
	w.diskErr, w.checkpointerErr = nil, nil
	switch {
	case err == nil:
	case journal:
		w.checkpointerErr = err
	default:
		w.diskErr = err
		w.rep.NoteFault(err)
		if !full {
			w.diskFullSince = time.Now()
		}
	}
	w.judgeDisk(err)
	w.mu.Unlock()
	pos := l.EndPos()
	switch {
	case err != nil:
		w.rep.Counters.FailedCycles.Add(1)
		if !was {
			w.rep.Log.Error("writeback failed, it is repeated until it works; nothing is lost while the log is there",
				"disk", w.cfg.Disk.Path(), "position", pos.String(), "error", err)
		}
		w.rep.Event(report.EventDiskError, pos, err)
		w.idx.WakeWaiters() // writers that wait check whether the disk is full
	case was:
		w.rep.Log.Warn("writeback works again", "disk", w.cfg.Disk.Path(), "position", pos.String())
		w.rep.Event(report.EventDiskOK, pos, nil)
	}
	if err == nil {
		w.rep.Counters.Cycles.Add(1)
		w.rep.Event(report.EventCheckpoint, pos, nil)
	}
	w.rep.Notify()
	return true, err == nil, 0
}

// writeMemtable is one writeback cycle. The order of its steps guarantees P3, P4 and P6. journal: the error comes from
// the Checkpointer, the change tracker, the fingerprint or the hook. full: the disk had no space in the last cycle. The
// caller holds Writer.Turn.
func (w *Writeback) writeMemtable(l *extent.Memtable, full bool) (journal bool, err error) {
	applied, dirtyEnd := w.Position()
	if err := w.cfg.Lineage.Save(applied.Log); err != nil {
		w.rep.Log.Warn("cannot store which log the disk has; after a restart one log is checked less strictly", "error", err)
	}
	if !l.Empty() {
		if err := w.awaitJobs(); err != nil {
			return false, err
		}
		// The log must not lose data that the disk has.
		if err := w.makeDurable(l); err != nil {
			return false, err
		}
		if err := w.cfg.Snapshots.BeforeMemtable(l); err != nil {
			return true, err
		}
		w.forgetUnflushed(l)
		if err := w.checkCutBlocks(l); err != nil {
			return false, err
		}
		published := logfile.Position{Log: applied.Log, Offset: w.announced}
		end := logfile.Position{Log: l.Log.Name, Offset: max(l.End, w.announced)}
		if err := w.cfg.Writer.ExpectWrites(filledRanges(l), published, end); err != nil {
			return true, err
		}
		if l.End > w.announced {
			if err := w.cfg.Checkpointer.Dirty(l.Log.Name, applied.Offset, l.End); err != nil {
				return true, fmt.Errorf("announce dirty zone %v..%d: %w", applied, l.End, err)
			}
			w.announced = l.End
			w.setPosition(applied, max(dirtyEnd, l.End))
		}
		out, err := w.cfg.Writer.BeginCycle(l.Extents.Ranges(), end)
		if err != nil {
			return true, err
		}
		offsets := sampleOffsets(l)
		if full {
			w.discardFirst(out, l)
		}
		// If the flush fails, the memtable stays and everything below is written again.
		epoch := w.cfg.Disk.Epoch()
		err = w.writeExtents(out, l)
		if err == nil {
			err = out.Finish(epoch, offsets, l.End == w.announced)
		}
		if err != nil {
			w.forgetUnflushed(l)
			return false, err
		}
		w.idx.FreeOldest(l)
	}
	// After an error only the rest is repeated: the memtable is empty.
	if l.Barrier != "" {
		if err := w.cfg.Snapshots.AtBarrier(l.Barrier, l.EndPos(), l.End == w.announced); err != nil {
			return true, err
		}
	}
	if err := w.checkpoint(); err != nil {
		return true, err
	}
	w.idx.DropOldest()
	if at, dirtyEnd := w.Position(); dirtyEnd == at.Offset {
		w.cfg.Snapshots.AtPosition(at)
	}
	return false, nil
}

// filledRanges yields the offset and length of each run of a memtable that is not discarded.
func filledRanges(l *extent.Memtable) iter.Seq2[int64, int64] {
	return func(yield func(int64, int64) bool) {
		for c := l.Extents.First(); l.Extents.At(c) != nil; {
			var r run
			r, c = nextRun(&l.Extents, c)
			if r.kind != extent.Discard && !yield(r.off, r.len) {
				return
			}
		}
	}
}

// makeDurable syncs the log of a memtable up to its end.
func (w *Writeback) makeDurable(l *extent.Memtable) error {
	if log := logio.WriterOf(l.Log); log != nil {
		if err := log.SyncTo(l.End); err != nil {
			return w.cfg.LogFailed(log, err)
		}
		return nil
	}
	durable, err := w.cfg.Logs.Chain.Durable(l.Log.Name)
	if err == nil && durable < l.End {
		durable, err = w.cfg.Logs.Chain.SyncRaw(l.Log.Name)
	}
	if err == nil && durable < l.End {
		err = fmt.Errorf("log %s has %d durable bytes, %d were applied: it was cut while in use", l.Log.Name, durable, l.End)
	}
	return err
}

// checkpoint publishes that the disk has the oldest memtable.
func (w *Writeback) checkpoint() error {
	pos := w.idx.AfterOldest()
	applied, dirtyEnd := w.Position()
	if pos == applied && dirtyEnd == applied.Offset {
		return nil
	}
	end := pos.Offset
	if pos.Log == applied.Log {
		end = max(end, dirtyEnd) // the rest of the dirty zone that a crash has left
	}
	if err := w.cfg.Writer.Move(applied, pos); err != nil {
		return err
	}
	if err := w.cfg.Checkpointer.Checkpoint(pos.Log, pos.Offset, end); err != nil {
		return fmt.Errorf("publish checkpoint %v: %w", pos, err)
	}
	w.announced = end
	w.setPosition(pos, end)
	return nil
}

// cycleSamples is how many blocks of the disk one cycle samples.
const cycleSamples = 8

// sampleOffsets chooses the blocks of a memtable to sample: that of the last record, which an older state of the disk
// lacks, and some others.
func sampleOffsets(l *extent.Memtable) (offsets []int64) {
	n, newest := 0, extent.Extent{Pos: -1}
	for c := l.Extents.First(); l.Extents.At(c) != nil; c = l.Extents.Next(c) {
		x := *l.Extents.At(c)
		if !x.HasData() {
			continue // a discarded block may have any content
		}
		if x.Pos > newest.Pos {
			newest = x
		}
		n++
		if len(offsets) < cycleSamples-1 {
			offsets = append(offsets, x.Off)
		} else if i := rand.IntN(n); i < len(offsets) {
			offsets[i] = x.Off
		}
	}
	if n > 0 {
		offsets = append(offsets, newest.Off)
	}
	return offsets
}
