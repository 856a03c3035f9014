package disk

import (
	"sync"

	"mars/device/internal/report"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/blocksums"
	"mars/internal/storage/extent"
)

// follow calls write, which gives a range the content p, and stores the new checksums. A nil p stands for zeroes. If a
// block that is written only in part is corrupt, follow returns a *Mismatch without calling write: otherwise the new
// checksum would cover the corruption.
func (c *checksums) follow(r extent.Range, p []byte, write func() error) error {
	if c == nil || r.Len <= 0 {
		return write()
	}
	return c.locked(r, func() error {
		r := extent.Between(r.Off, min(r.End(), c.size.Load())) // the part by which the device is about to grow has none
		if r.Len <= 0 {
			return write()
		}
		whole, cut := c.divide(r)
		var cutSums [2]blocksums.Sum
		for i, block := range cut {
			var err error
			if cutSums[i], err = c.sumAfterWrite(block, r, p); err != nil {
				return err
			}
		}
		if err := write(); err != nil || !c.dev.isBacked(r) {
			c.table.Forget(r)
			return err
		}
		for i, block := range cut {
			c.table.Store(cutSums[i:i+1], block.Off)
		}
		if p == nil {
			c.table.StoreZeroes(whole)
		} else if whole.Len > 0 {
			c.table.StoreContent(p[whole.Off-r.Off:][:whole.Len], whole.Off)
		}
		return nil
	})
}

// divide returns the blocks that a range of the device covers completely, and the up to two that it covers in part.
func (c *checksums) divide(r extent.Range) (whole extent.Range, cut []extent.Range) {
	whole = c.blocksOf(r)
	if whole.Off < r.Off {
		first := c.blocksOf(extent.Range{Off: r.Off, Len: 1})
		cut = append(cut, first)
		whole = extent.Between(first.End(), whole.End())
	}
	if whole.Len > 0 && whole.End() > r.End() {
		last := c.blocksOf(extent.Range{Off: r.End() - 1, Len: 1})
		cut = append(cut, last)
		whole = extent.Between(whole.Off, last.Off)
	}
	return whole, cut
}

// sumAfterWrite returns the checksum that a locked block has after a write to a part of it. It stays unknown if the
// rest of the block cannot be checked.
func (c *checksums) sumAfterWrite(block, written extent.Range, p []byte) (blocksums.Sum, error) {
	sum := c.sumOf(block)
	if sum == blocksums.Unknown {
		return sum, nil
	}
	content := make([]byte, block.Len)
	_, err := c.dev.readUnchecked(content, block.Off, (*backing).ReadAt)
	if err == nil && sum.Contradicts(content) {
		content, err = c.inspect(block)
	}
	if report.IsMediumError(err) && !IsMismatch(err) {
		return blocksums.Unknown, nil
	}
	if err != nil {
		return blocksums.Unknown, err
	}
	if p == nil {
		clear(content[max(written.Off-block.Off, 0):min(written.End()-block.Off, block.Len)])
	} else {
		overlay(content, block.Off, p[:written.Len], written.Off)
	}
	return blocksums.Of(content), nil
}

// overlay copies the part of src that overlaps dst. Each has the content from its offset on.
func overlay(dst []byte, dstOff int64, src []byte, srcOff int64) {
	start := max(dstOff, srcOff)
	copy(dst[start-dstOff:], src[start-srcOff:])
}

// followBatch is follow for the runs of a batch. It passes only those to write that consist of whole blocks.
func (c *checksums) followBatch(runs []Run, write func([]Run)) {
	if c == nil {
		write(runs)
		return
	}
	var prefetch sync.WaitGroup
	defer prefetch.Wait()
	aligned := make([]Run, 0, len(runs))
	for _, r := range runs {
		c.table.Prefetch(r.Range(), &prefetch)
		if isWholeBlocks(r.Range()) {
			aligned = append(aligned, r)
		}
	}
	if len(aligned) == 0 {
		return
	}
	_ = c.locked(spanOf(aligned), func() error { // the single writes report a hang
		write(aligned)
		for _, r := range aligned {
			if r.Written {
				c.table.StoreContent(r.Data, r.Off)
			} else { // it can have been written in part
				c.table.Forget(r.Range())
			}
		}
		return nil
	})
	for i := range runs {
		if isWholeBlocks(runs[i].Range()) {
			runs[i], aligned = aligned[0], aligned[1:]
		}
	}
}

func isWholeBlocks(r extent.Range) bool { return badblocks.Blocks(r) == r }

// followUnknown calls write, which changes a range in a way that is not known, and forgets its checksums.
func (c *checksums) followUnknown(r extent.Range, write func() error) error {
	if c == nil {
		return write()
	}
	return c.locked(r, func() error {
		c.table.Forget(r)
		return write()
	})
}
