package disk

import (
	"context"
	"fmt"
	"iter"

	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// Cycle writes the ranges that BeginCycle was called with. Its methods may be called concurrently, for ranges that do
// not overlap. Write, WriteBatch, StartWriteOut and WaitWriteOut do not return while the disk hangs, which saves a switch
// of goroutines for each of them. So the caller runs them in goroutines that it can leave behind.
type Cycle struct{ w *Writer }

// ExpectWrites removes the ranges that the next cycle fills from the map of empty ranges. It is called before the end of
// the dirty zone moves from published to end. So the map stays true if a release without it completes the cycle. Turn is
// held.
func (w *Writer) ExpectWrites(filled iter.Seq2[int64, int64], published, end logfile.Position) error {
	return w.dev.emptyTracker().advance(published, end, filled)
}

// BeginCycle prepares a writeback cycle that writes ranges (offset and length in bytes, in order) from the log in which
// the dirty zone ends at dirtyEnd. It marks their regions, drops their samples and calls the hook. Turn is held.
func (w *Writer) BeginCycle(ranges iter.Seq2[int64, int64], dirtyEnd logfile.Position) (Cycle, error) {
	if w.freeze != nil {
		return Cycle{}, fmt.Errorf("disk %s is frozen at %v", w.dev.Path(), w.freeze.At)
	}
	if err := w.cfg.Regions.mark(InLog, dirtyEnd.Log.Seq, ranges); err != nil {
		return Cycle{}, err
	}
	if err := w.cfg.Fingerprint.dropWritten(ranges, dirtyEnd); err != nil {
		return Cycle{}, err
	}
	if hook := w.cfg.BeforeOverwrite; hook != nil {
		if err := hook(ByWriteback, ranges); err != nil {
			return Cycle{}, err
		}
	}
	return Cycle{w}, nil
}

// Write writes p at off.
func (c Cycle) Write(p []byte, off int64) error { return c.WriteExcept(p, off, nil) }

// WriteExcept writes p at off, and records the ranges whose data is lost as bad blocks.
func (c Cycle) WriteExcept(p []byte, off int64, lost extent.Ranges) error {
	c.w.filter.beginWriteback(off, int64(len(p)))
	defer c.w.filter.endWriteback(off, int64(len(p)))
	return c.write(p, off, lost)
}

// write does the work of WriteExcept. The caller has reserved the range in the overwriteFilter.
func (c Cycle) write(p []byte, off int64, lost extent.Ranges) error {
	c.w.dev.emptyTracker().writing(off, int64(len(p)))
	if len(lost) > 0 {
		if err := c.w.dev.MarkBadBlocks(lost); err != nil {
			return err
		}
		return c.w.dev.writeAround(p, off, lost)
	}
	_, err := c.w.dev.write(p, off, (*backing).writeRun)
	return err
}

// StartWriteOut is Disk.StartWriteOut.
func (c Cycle) StartWriteOut(off, length int64) error { return c.fileRange(off, length, startWriteOut) }

// WaitWriteOut is Disk.WaitWriteOut.
func (c Cycle) WaitWriteOut(off, length int64) error { return c.fileRange(off, length, waitWriteOut) }

func (c Cycle) fileRange(off, length int64, flags int) error {
	return c.w.dev.eachDisk(off, length, func(b *backing, p volume.Piece) error {
		call, err := b.writing.Begin()
		if err != nil {
			return err
		}
		defer b.writing.End(call)
		return b.fileRangeBlocking(p.Off, p.Len, flags)
	})
}

// Zero makes a range read as zeroes. hole: the space need not stay allocated. It calls between after each step of a
// long range, with the start of the next one.
func (c Cycle) Zero(ctx context.Context, off, length int64, hole bool, between func(at int64) error) error {
	c.w.filter.beginWriteback(off, length)
	defer c.w.filter.endWriteback(off, length)
	d, epoch := c.w.dev, c.w.dev.Epoch()
	if !hole { // it does not count as empty, because a later TRIM has to free its space
		d.emptyTracker().writing(off, length)
		return d.zero(ctx, off, length, false, between)
	}
	if err := d.trim(ctx, off, length, between); err != nil {
		return err
	}
	d.emptyTracker().zeroed(epoch, off, length)
	return nil
}

// Free frees as much of the space of a range as is possible without writing. Zero has to follow.
func (c Cycle) Free(ctx context.Context, off, length int64) {
	c.w.filter.beginWriteback(off, length)
	defer c.w.filter.endWriteback(off, length)
	c.w.dev.free(ctx, off, length)
}

// Finish makes all writes since epoch durable (Disk.FlushSince), and then samples the superblocks and the blocks at
// offsets. Writer.Move saves the samples. exact: the cycle has reached the end of the dirty zone.
func (c Cycle) Finish(epoch uint64, offsets []int64, exact bool) error {
	var empty *emptyTracker
	if exact {
		empty = c.w.dev.emptyTracker()
	}
	if err := empty.learn(func() error { return c.w.dev.FlushSince(epoch) }); err != nil {
		return err
	}
	size, quiet := c.w.wholeDevice()
	c.w.cfg.Fingerprint.collectSuperblocks(c.w.dev, size, quiet)
	c.w.cfg.Fingerprint.collect(c.w.dev, offsets, c.w.stableEnd)
	return nil
}

// Move stores durably, with all that follows the disk, that its position is going to change. It is called before the new
// position is published. Turn is held.
func (w *Writer) Move(from, to logfile.Position) error {
	if to.Log != from.Log {
		if err := w.cfg.Regions.setLog(from.Log, to.Log); err != nil {
			return err
		}
	}
	if err := w.dev.emptyTracker().move(to); err != nil {
		return err
	}
	w.dev.sums.Load().move(from, to)
	return w.cfg.Fingerprint.setPosition(from, to)
}
