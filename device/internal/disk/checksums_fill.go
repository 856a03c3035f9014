package disk

import (
	"context"
	"errors"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/storage/blocksums"
	"mars/internal/storage/extent"
)

// Pacer is called with the number of bytes that a background job has read. It waits until the job may go on.
type Pacer func(ctx context.Context, bytes int64) error

// fillSyncBytes is how much FillChecksums reads before it stores its results, so that a restart need not read it again.
const fillSyncBytes = 1 << 30

// FillChecksums passes the device once, and computes the checksums that are unknown. It is the only step that takes the
// word of the disk for the content of a block. It reads neither empty ranges nor blocks that have a checksum, and it
// leaves out bad sectors. Clients and writeback go on meanwhile. StartChecksums precedes it.
func (w *Writer) FillChecksums(ctx context.Context, pace Pacer) error {
	c := w.dev.sums.Load()
	if c == nil {
		return nil
	}
	// The program that has used the disk before can have left writes that a power cut would lose.
	if err := w.dev.Flush(); err != nil {
		return err
	}
	c.coverSlack()
	var unsynced int64
	gap, found := c.table.NextGap(0)
	for found {
		passed, read, err := c.fillStep(gap)
		if err != nil {
			return err
		}
		if err := errors.Join(context.Cause(ctx), pace(ctx, read)); err != nil {
			return err
		}
		unsynced += read
		if unsynced >= fillSyncBytes {
			unsynced = 0
			_ = c.table.Sync() // the table is no longer active after an error
		}
		gap, found = c.table.NextGap(passed.End())
	}
	return c.table.Sync()
}

// StartChecksums creates the files of the checksums if they were dropped. Turn orders that with BeginBypass, and with the
// moves of the position.
func (w *Writer) StartChecksums() error {
	c := w.dev.sums.Load()
	if c == nil || c.table.Active() {
		return nil
	}
	w.Turn.Lock()
	defer w.Turn.Unlock()
	if w.cfg.Unlogged() {
		return report.ErrDirect
	}
	return c.table.Start()
}

// coverSlack gives the blocks after the end of the device a checksum; see blocksums.Table.Slack.
func (c *checksums) coverSlack() {
	size := c.size.Load()
	_ = c.locked(extent.Range{Off: size - 1, Len: 1}, func() error { // the next step reports a hang
		if c.size.Load() == size {
			c.table.AssumeZeroes(c.table.Slack())
		}
		return nil
	})
}

// fillStep computes the first checksums of a gap. It returns the range that it has passed, which can be longer than the
// gap if it is empty, and how much it has read.
func (c *checksums) fillStep(gap extent.Range) (passed extent.Range, read int64, err error) {
	if empty := c.emptyBlocks(extent.Between(gap.Off, c.size.Load())); empty.Len > 0 {
		return empty, 0, c.locked(empty, func() error { return c.fillEmpty(empty) })
	}
	passed = extent.Range{Off: gap.Off, Len: min(gap.Len, MaxRun)}
	err = c.locked(passed, func() (err error) {
		read, err = c.fillData(c.blocksOf(passed))
		return err
	})
	return passed, read, err
}

// maxEmptyStep bounds the empty range that one step locks, in bytes.
const maxEmptyStep = 64 << 30

// emptyBlocks returns the whole blocks at the start of a range that are known to be empty.
func (c *checksums) emptyBlocks(r extent.Range) extent.Range {
	length, state := c.dev.State(r.Off, min(r.End(), r.Off+maxEmptyStep))
	if state&request.StateZero == 0 {
		return extent.Range{Off: r.Off}
	}
	return extent.Range{Off: r.Off, Len: length - length%BlockSize}
}

// fillEmpty covers a locked range, as far as it is still empty. The rest was written meanwhile, or waits for the next
// pass.
func (c *checksums) fillEmpty(r extent.Range) error {
	empty := c.emptyBlocks(r)
	if err := errors.Join(c.dev.Refresh(), c.dev.Truncated()); err != nil { // a lost part looks empty, too
		return err
	}
	c.table.AssumeZeroes(empty)
	return nil
}

// fillData reads the locked blocks of a range that have no checksum, and returns how many bytes that were.
func (c *checksums) fillData(r extent.Range) (read int64, err error) {
	sums := make([]blocksums.Sum, blocksums.Count(r.Len))
	c.table.Lookup(sums, r.Off)
	bad := c.dev.BadBlocks().All()
	var unknown extent.Ranges
	for i, sum := range sums {
		block := c.blocksOf(extent.Range{Off: r.Off + int64(i)*BlockSize, Len: 1})
		if sum == blocksums.Unknown && c.dev.isBacked(block) && !bad.Overlaps(block) {
			unknown.Add(block)
		}
	}
	for _, part := range unknown {
		if err := c.fillRange(part); err != nil {
			return 0, err
		}
	}
	return unknown.Bytes(), nil
}

// fillRange stores the checksums of locked blocks, except for those with a bad sector.
func (c *checksums) fillRange(r extent.Range) error {
	content, release := borrowBuffer(r.Len)
	defer release()
	_, err := c.dev.readUnchecked(content, r.Off, (*backing).readDirect)
	switch {
	case err == nil && r.End() <= c.dev.TruncatedFrom():
		c.table.StoreContent(content, r.Off)
		return nil
	case err == nil:
		return c.dev.Truncated()
	case !c.dev.IsBadSector(err):
		return err
	case r.Len <= BlockSize:
		return nil
	}
	for block := range (extent.Ranges{r}).Pieces(BlockSize) {
		if err := c.fillRange(block); err != nil {
			return err
		}
	}
	return nil
}

// AssumeContent stores the checksums of whole blocks that should have the content p, whatever the disk has. It does
// nothing unless isCurrent returns true while the blocks are locked.
func (d *Disk) AssumeContent(p []byte, off int64, isCurrent func() bool) error {
	c, span := d.sums.Load(), extent.Range{Off: off, Len: int64(len(p))}
	if !c.covers(span) {
		return nil
	}
	return c.locked(span, func() error {
		if whole, _ := c.divide(span); isCurrent() && whole.Off == off {
			c.table.StoreContent(p[:whole.Len], off)
		}
		return nil
	})
}

// SyncChecksums makes the results of AssumeContent durable.
func (d *Disk) SyncChecksums() error { return d.sums.Load().sync() }
