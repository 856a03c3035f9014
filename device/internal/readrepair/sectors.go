package readrepair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"

	"mars/device/internal/disk"
	"mars/device/internal/report"
	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// ReadDisk is called after a read of the disk has failed. If bad sectors or corrupt blocks are the cause, it fills p with
// the content at the position of the disk, and repairs them. Its error wraps failure, which a nil Reader returns as it
// is.
func (r *Reader) ReadDisk(p []byte, off int64, failure error) error {
	if !r.canHelp(failure) {
		return failure
	}
	if disk.IsMismatch(failure) {
		return r.readHealing(p, off, failure)
	}
	for _, block := range r.blocksOf(extent.Range{Off: off, Len: int64(len(p))}) {
		if err := r.deliver(p, off, block, r.readBlock(block), failure); err != nil {
			return err
		}
	}
	return nil
}

// deliver copies the content of a block to p, which begins at off. It fails if p needs a missing part.
func (r *Reader) deliver(p []byte, off int64, block extent.Range, got blockContent, failure error) error {
	if got.missing.Overlaps(extent.Range{Off: off, Len: int64(len(p))}) {
		return fmt.Errorf("%w; no replica has the data: %v", failure, got.why)
	}
	r.noteFault(got.cause)
	start := max(off, block.Off)
	copy(p[start-off:], got.data[start-block.Off:])
	return nil
}

// RepairDisk repairs the bad sectors of a range for a caller that reads the disk again. It reports whether that is
// worthwhile.
func (r *Reader) RepairDisk(span extent.Range, failure error) bool {
	if !r.canHelp(failure) {
		return false
	}
	if disk.IsMismatch(failure) {
		return r.readHealing(make([]byte, span.Len), span.Off, failure) == nil
	}
	r.repairBlocks(span)
	return true
}

func (r *Reader) canHelp(failure error) bool {
	return r != nil && r.ctx.Err() == nil && !r.cfg.Unreadable() && r.cfg.Disk.IsBadSector(failure)
}

// blocksOf returns the blocks of a range. Those with lost sectors come first, so that a read which needs one fails without
// reading the others.
func (r *Reader) blocksOf(span extent.Range) []extent.Range {
	known := r.cfg.Disk.BadBlocks().All()
	var withLoss, others []extent.Range
	for block := range badblocks.Aligned(r.cfg.Writer.Blocks(span), disk.BlockSize) {
		if known.Overlaps(block) {
			withLoss = append(withLoss, block)
		} else {
			others = append(others, block)
		}
	}
	return append(withLoss, others...)
}

// repairBlocks repairs the bad sectors of a range as far as possible.
func (r *Reader) repairBlocks(span extent.Range) {
	for _, block := range r.blocksOf(span) {
		if r.ctx.Err() != nil {
			return
		}
		r.readBlock(block)
	}
}

// blockContent is the result of readBlock.
type blockContent struct {
	data    []byte
	cause   error         // of the disk; nil: it has read the block
	missing extent.Ranges // data lacks them
	why     error         // they are missing
}

var errInconsistent = errors.New("this disk is not at a position of the log")

// readBlock reads a block from the disk, and its bad sectors from replicas. It repairs the block, unless writeback is
// about to do that by writing to it.
func (r *Reader) readBlock(block extent.Range) (got blockContent) {
	blockRepair := r.cfg.Writer.BeginBlockRepair(block)
	defer blockRepair.End()
	pieces, at, _ := r.cfg.Index.LookupWithBounds(block.Off, block.End())
	logged := slices.ContainsFunc(pieces, func(pc extent.Piece) bool { return pc.Log != nil })
	got.data = make([]byte, block.Len)
	got.missing, got.cause = r.cfg.Disk.ReadAroundLoss(got.data, block.Off)
	if mismatch, ok := errors.AsType[*disk.Mismatch](got.cause); ok {
		return r.heal(mismatch)
	}
	if !report.IsMediumError(got.cause) {
		got.why = got.cause
		return got
	}
	if r.cfg.Writer.Syncing() || !r.cfg.Replicas.Consistent() {
		got.why = errInconsistent
		return got
	}
	bad := got.missing
	got.missing, got.why = r.Fetch(r.ctx, got.data, block.Off, bad, at)
	complete := len(got.missing) == 0
	if complete {
		if mismatch := r.cfg.Disk.Contradiction(got.data, block); mismatch != nil {
			return r.heal(mismatch)
		}
	}
	improved := complete || got.missing.Bytes() < bad.Bytes()
	if improved && !logged && r.ctx.Err() == nil {
		r.repairRecord(blockRepair, block, got)
	}
	if !complete && !r.cfg.Disk.BadBlocks().Covers(got.missing) { // a write would have removed them from the bad blocks
		return r.readAgain(block, got)
	}
	return got
}

func (r *Reader) repairRecord(blockRepair disk.BlockRepair, block extent.Range, got blockContent) {
	err := blockRepair.Write(got.data, got.missing)
	if err == nil {
		r.noteFault(got.cause)
		r.rep.Repaired(block.Off, block.Len-got.missing.Bytes(), r.cfg.Index.End())
	} else if !errors.Is(err, disk.ErrOvertaken) {
		r.rep.Log.Warn("cannot rewrite a bad block; its next read tries it again", "offset", block.Off, "error", err)
	}
}

// readAgain is the last attempt for a block with missing sectors. Writeback can have overwritten them meanwhile.
func (r *Reader) readAgain(block extent.Range, got blockContent) blockContent {
	data := make([]byte, block.Len)
	if _, err := r.cfg.Disk.ReadAt(data, block.Off); err == nil {
		return blockContent{data: data}
	}
	if r.ctx.Err() == nil && !errors.Is(got.why, errOverwritten) {
		for _, part := range r.cfg.Index.Unlogged(got.missing) {
			r.cfg.Disk.NoteBadBlocks(part)
		}
	}
	return got
}

var (
	errNoReplicas  = errors.New("there are no replicas")
	errOverwritten = errors.New("it has overwritten the range since the position of this disk")
)

// Fetch fills some parts of p, which begins at off, with their content at a position of this node. It returns those that
// no replica has, and why. A nil Reader has no replicas.
func (r *Reader) Fetch(ctx context.Context, p []byte, off int64, parts extent.Ranges, at logfile.Position) (missing extent.Ranges, why error) {
	switch {
	case len(parts) == 0:
		return nil, nil
	case r == nil:
		return parts, errNoReplicas
	case r.cfg.Unlogged():
		return parts, report.ErrDirect
	}
	ctx, cancel := context.WithTimeout(ctx, r.gracePeriod())
	defer cancel()
	since := r.contentAt(at)
	missing, why = r.fetchTogether(ctx, p, off, parts, since)
	if !errors.Is(why, syscall.EIO) || parts.Bytes() <= badblocks.Sector {
		return missing, why
	}
	// The copies can have their bad sectors in different places.
	return r.fetchSectors(ctx, p, off, missing, since), why
}

// fetchSectors fetches the parts with one request for each sector of a block. The requests share a round trip.
func (r *Reader) fetchSectors(ctx context.Context, p []byte, off int64, parts extent.Ranges, since lineage.LogPoint) (missing extent.Ranges) {
	var requests sync.WaitGroup
	var mu sync.Mutex
	for sector := range parts.Pieces(badblocks.Sector) {
		requests.Go(func() {
			lacking, _ := r.fetchTogether(ctx, p, off, extent.Ranges{sector}, since) // the caller knows the reason
			mu.Lock()
			defer mu.Unlock()
			missing = missing.Union(lacking)
		})
	}
	requests.Wait()
	return missing
}

// fetchTogether fetches all parts with one request.
func (r *Reader) fetchTogether(ctx context.Context, p []byte, off int64, parts extent.Ranges, since lineage.LogPoint) (missing extent.Ranges, why error) {
	missing = parts
	q := blockquery.Request{Range: extent.Between(parts[0].Off, parts[len(parts)-1].End()), Since: since}
	why = r.ask(ctx, q, func(a blockquery.Answer) error {
		unknown, err := r.moveTo(q, a)
		if err != nil {
			return err
		}
		supplied := missing.Subtract(unknown)
		for _, part := range supplied {
			copy(p[part.Off-off:][:part.Len], a.Data[part.Off-q.Off:])
		}
		missing = missing.Subtract(supplied)
		if len(missing) > 0 {
			return errOverwritten
		}
		return nil
	})
	return missing, why
}
