package disk

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/storage/blocksums"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

// Mismatch is the error of a read that needs a block whose content contradicts its checksum. It wraps EIO, so a caller
// that knows nothing about checksums takes it for a bad sector.
type Mismatch struct {
	Block extent.Range
	Sum   blocksums.Sum
	Found []byte // what the disk has; nil: it cannot be read
}

func (m *Mismatch) Error() string {
	return fmt.Sprintf("the block at %d does not match its checksum: %v", m.Block.Off, syscall.EIO)
}

func (m *Mismatch) Unwrap() error { return syscall.EIO }

// IsMismatch reports whether err wraps a *Mismatch.
func IsMismatch(err error) bool {
	_, ok := errors.AsType[*Mismatch](err)
	return ok
}

// readFunc reads from one disk.
type readFunc func(b *backing, p []byte, off int64) (int, error)

// read fills p, and checks all blocks that it touches.
func (d *Disk) read(p []byte, off int64, readAt readFunc) (int, error) {
	c, span := d.sums.Load(), extent.Range{Off: off, Len: int64(len(p))}
	if !c.covers(span) {
		return d.readUnchecked(p, off, readAt)
	}
	blocks := c.blocksOf(span)
	if blocks == span {
		if err := c.readBlocks(p, off, readAt); err != nil {
			return 0, err
		}
		return len(p), nil
	}
	whole, release := borrowBuffer(blocks.Len)
	defer release()
	switch err := c.readBlocks(whole, blocks.Off, readAt); {
	case err == nil:
		return copy(p, whole[off-blocks.Off:]), nil
	case report.IsMediumError(err) && !IsMismatch(err):
		return c.readBesideBadSector(p, off, readAt)
	default:
		return 0, err
	}
}

// covers reports whether a range lies in a device that has checksums.
func (c *checksums) covers(r extent.Range) bool {
	return c != nil && c.table.Active() && r.Len > 0 && r.Off >= 0 && r.End() <= c.size.Load()
}

// borrowBuffer returns memory that is aligned for direct I/O.
func borrowBuffer(length int64) (p []byte, release func()) {
	if length > MaxRun {
		return snapshot.AlignedBuffer(int(length)), func() {}
	}
	buf := Buffers.Get().(*[MaxRun]byte)
	return buf[:length], func() { Buffers.Put(buf) }
}

// readBesideBadSector reads a range whose whole blocks cannot be read. The bad sector can lie outside of the range, in
// its first or last block. Such a block cannot be checked.
func (c *checksums) readBesideBadSector(p []byte, off int64, readAt readFunc) (int, error) {
	if _, err := c.dev.readUnchecked(p, off, readAt); err != nil {
		return 0, err
	}
	span := extent.Range{Off: off, Len: int64(len(p))}
	whole, cut := c.divide(span)
	if whole.Len > 0 {
		if err := c.check(p[whole.Off-off:][:whole.Len], whole.Off); err != nil {
			return 0, err
		}
	}
	if c.blocksOf(span).Len <= BlockSize {
		return len(p), nil
	}
	for _, block := range cut {
		content := make([]byte, block.Len)
		switch err := c.readBlocks(content, block.Off, readAt); {
		case err == nil:
			overlay(p, off, content, block.Off)
		case IsMismatch(err):
			return 0, err
		}
	}
	return len(p), nil
}

// readBlocks reads and checks whole blocks. It reads their checksums at the same time.
func (c *checksums) readBlocks(p []byte, off int64, readAt readFunc) error {
	var prefetch sync.WaitGroup
	defer prefetch.Wait()
	c.table.Prefetch(extent.Range{Off: off, Len: int64(len(p))}, &prefetch)
	if _, err := c.dev.readUnchecked(p, off, readAt); err != nil {
		return err
	}
	return c.check(p, off)
}

// check compares whole blocks that were read without a lock with their checksums. It reads those again that differ.
func (c *checksums) check(p []byte, off int64) error {
	sums := make([]blocksums.Sum, blocksums.Count(int64(len(p))))
	c.table.Lookup(sums, off)
	for i, sum := range sums {
		content := blockOf(p, i)
		if !sum.Contradicts(content) {
			continue
		}
		wanted := extent.Range{Off: off + int64(i)*BlockSize, Len: int64(len(content))}
		err := c.locked(wanted, func() error {
			again, err := c.inspect(c.blocksOf(wanted))
			copy(content, again)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// blockOf returns the block of p that has an index.
func blockOf(p []byte, i int) []byte { return p[i*BlockSize : min((i+1)*BlockSize, len(p))] }

// inspect reads a locked block past the page cache, whose copy can be the wrong one. The error is a *Mismatch if the
// content contradicts the checksum.
func (c *checksums) inspect(block extent.Range) ([]byte, error) {
	sum := c.sumOf(block)
	content := snapshot.AlignedBuffer(BlockSize)[:block.Len]
	if _, err := c.dev.readUnchecked(content, block.Off, (*backing).readDirect); err != nil {
		return nil, err
	}
	if sum.Contradicts(content) {
		_ = c.dev.emptyTracker().forget(block) // so that a TRIM overwrites it; an error comes again before the next write
		return nil, &Mismatch{Block: block, Sum: sum, Found: bytes.Clone(content)}
	}
	c.dev.DropCached(block.Off, BlockSize)
	return content, nil
}

// TryReadAt fills p if all of it is in the page cache, and matches checksums that are in memory. Otherwise it returns
// false without waiting for a disk.
func (d *Disk) TryReadAt(p []byte, off int64) bool {
	c, span := d.sums.Load(), extent.Range{Off: off, Len: int64(len(p))}
	if !c.covers(span) {
		return d.tryReadUnchecked(p, off)
	}
	blocks := c.blocksOf(span)
	if blocks == span {
		return d.tryReadUnchecked(p, off) && c.Matches(p, off)
	}
	whole, release := borrowBuffer(blocks.Len)
	defer release()
	if !d.tryReadUnchecked(whole, blocks.Off) || !c.Matches(whole, blocks.Off) {
		return false
	}
	copy(p, whole[off-blocks.Off:])
	return true
}

// Matches implements inplace.Checker, for whole blocks.
func (c *checksums) Matches(p []byte, off int64) bool {
	var few [16]blocksums.Sum
	count := int(blocksums.Count(int64(len(p))))
	sums := slices.Grow(few[:0], count)[:count]
	if !c.table.TryLookup(sums, off) {
		return false
	}
	for i, sum := range sums {
		if sum.Contradicts(blockOf(p, i)) {
			return false
		}
	}
	return true
}

// confirmZeroes returns how much of a range has the state of zeroes that the disk shows. Readers skip such a range. So a
// block that should have data counts as data, and its read finds the mismatch.
func (c *checksums) confirmZeroes(r extent.Range, shown request.State) (length int64, state request.State) {
	if c == nil {
		return r.Len, shown
	}
	if zeroes := c.table.MayBeZero(r); zeroes > 0 {
		return zeroes, shown
	}
	return min(r.Len, BlockSize-r.Off%BlockSize), 0
}

// IsChecked reports whether each block of a range has a checksum that reads are compared with.
func (d *Disk) IsChecked(r extent.Range) bool {
	c := d.sums.Load()
	if !c.covers(r) || c.awaitsZone.Load() || !d.isBacked(r) {
		return false
	}
	blocks := c.blocksOf(r)
	sums := make([]blocksums.Sum, blocksums.Count(blocks.Len))
	c.table.Lookup(sums, blocks.Off)
	return !slices.Contains(sums, blocksums.Unknown)
}
