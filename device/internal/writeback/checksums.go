package writeback

import (
	"iter"
	"sync"

	"golang.org/x/sync/errgroup"

	"mars/device/internal/disk"
	"mars/internal/storage/extent"
)

// checkCutBlocks checks the blocks that a memtable writes only in part, and heals those that are corrupt. It records the
// ones that no member can heal as lost. It runs before the cycle publishes its dirty zone, because recovery discards the
// checksums of that zone, and then cannot detect corruption there. If a block becomes corrupt after this check, its
// write fails, and repairEdges repairs the block.
func (w *Writeback) checkCutBlocks(l *extent.Memtable) error {
	if l.End <= w.announced || !w.cfg.Disk.KeepsChecksums() {
		return nil
	}
	var mu sync.Mutex
	var corrupt extent.Ranges
	jobs, ctx := errgroup.WithContext(w.ctx)
	jobs.SetLimit(w.cfg.Jobs)
	for block := range w.cutBlocks(l) {
		if ctx.Err() != nil {
			break
		}
		jobs.Go(func() error {
			if !w.cfg.Disk.IsChecked(block) {
				return nil
			}
			err := w.healBlock(block)
			if disk.IsMismatch(err) {
				mu.Lock()
				defer mu.Unlock()
				corrupt.Add(block)
			} else if !w.cfg.Disk.IsBadSector(err) {
				return err
			}
			return nil
		})
	}
	_ = jobs.Wait() // the writes meet other errors of the disk again, and handle them
	if len(corrupt) == 0 || w.ctx.Err() != nil {
		return w.ctx.Err()
	}
	w.rep.Log.Warn("corrupt blocks cannot be healed before a write to a part of them; the rest is lost until a member supplies it",
		"offset", corrupt[0].Off, "bytes", corrupt.Bytes())
	return w.cfg.Writer.Lose(disk.ByWriteback, corrupt)
}

// healBlock reads a block, which heals it if it is corrupt and a member has the right content.
func (w *Writeback) healBlock(block extent.Range) error {
	_, err := w.cfg.Repaired.ReadAt(make([]byte, block.Len), block.Off)
	return err
}

// cutBlocks yields the blocks that a memtable writes only in part, in order.
func (w *Writeback) cutBlocks(l *extent.Memtable) iter.Seq[extent.Range] {
	return func(yield func(extent.Range) bool) {
		var last extent.Range
		visit := func(border int64) bool {
			block := w.cfg.Writer.Blocks(extent.Range{Off: border})
			if border == block.End() || block == last { // the border is that of a block, or the end of the device
				return true
			}
			last = block
			return yield(block)
		}
		var end int64 // of the previous range
		for off, length := range l.Extents.Ranges() {
			if off != end && !(visit(end) && visit(off)) {
				return
			}
			end = off + length
		}
		visit(end)
	}
}

// forgetUnflushed forgets the checksums of a memtable if a flush has failed since the last call. Then the disk can have
// lost any of the writes that these checksums have followed.
func (w *Writeback) forgetUnflushed(l *extent.Memtable) {
	if epoch := w.cfg.Disk.Epoch(); epoch != w.flushEpoch {
		w.flushEpoch = epoch
		w.cfg.Writer.ForgetChecksums(l.Extents.Ranges())
	}
}
