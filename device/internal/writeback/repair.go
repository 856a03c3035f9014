package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/report"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// Neither a bad sector nor a damaged record stops writeback. Their content comes from another member, or is lost.

// errIntactBlock: a block has no bad sector.
var errIntactBlock = errors.New("the block can be read")

// repairEdges is called after the write of a run has failed. It rewrites the corrupt or unreadable blocks that the run
// covers partly, and returns nil if the write is worth another attempt.
func (w *Writeback) repairEdges(ctx context.Context, out disk.Cycle, r run, failure error) error {
	var edges []extent.Range
	for _, border := range []int64{r.off, r.off + r.len} {
		if border%disk.BlockSize != 0 {
			edges = append(edges, w.cfg.Writer.Blocks(extent.Range{Off: border}))
		}
	}
	if len(edges) == 0 || !w.cfg.Disk.IsBadSector(failure) {
		return failure
	}
	w.rep.NoteFault(failure)
	w.blockRepair.Lock()
	defer w.blockRepair.Unlock()
	for _, block := range slices.Compact(edges) {
		if disk.IsMismatch(failure) && w.healBlock(block) == nil {
			continue
		}
		var lost extent.Ranges
		err := out.Repair(block, func() (p []byte, _ extent.Ranges, err error) {
			p, lost, err = w.wholeBlock(ctx, block)
			return p, lost, err
		})
		switch {
		case errors.Is(err, errIntactBlock): // another job may have repaired it
		case err != nil:
			return fmt.Errorf("%w; %w", failure, err)
		case len(lost) == 0:
			w.rep.Repaired(block.Off, block.Len, w.idx.End())
		}
	}
	return nil
}

// wholeBlock returns the content of a block with bad sectors at the end of the running cycle.
func (w *Writeback) wholeBlock(ctx context.Context, block extent.Range) (p []byte, lost extent.Ranges, err error) {
	pieces, end := w.idx.LookupOldest(block.Off, block.End())
	if ctx.Err() != nil { // the cycle has left this job behind, and its memtable may have changed
		return nil, nil, context.Cause(ctx)
	}
	p = make([]byte, block.Len)
	bad, cause := w.cfg.Disk.ReadSectors(p, block.Off)
	if len(bad) == 0 {
		return nil, nil, errIntactBlock
	}
	if !report.IsMediumError(cause) {
		return nil, nil, cause
	}
	var logged extent.Ranges
	for _, pc := range pieces {
		if pc.Log == nil {
			continue
		}
		logged.Add(pc.Range())
		if err := w.load(ctx, p[pc.Off-block.Off:][:pc.Len], pc.Log.Name, nil, &pc.Extent, &lost); err != nil {
			return nil, nil, err
		}
	}
	missing, why := w.cfg.Fetch(ctx, p, block.Off, bad.Subtract(logged), end)
	if len(missing) == 0 {
		return p, lost, nil
	}
	if !w.mayLose(ctx) || !w.staysBad(block, bad) {
		return nil, nil, fmt.Errorf("no replica has the rest of the block: %v", why)
	}
	return p, lost.Union(missing), nil
}

// staysBad reports whether a second read of a block fails at the same sectors, on a disk that still works.
func (w *Writeback) staysBad(block extent.Range, bad extent.Ranges) bool {
	again, cause := w.cfg.Disk.ReadSectors(make([]byte, block.Len), block.Off)
	return slices.Equal(again, bad) && w.cfg.Disk.IsBadSector(cause)
}

// load reads an extent from its log. It adds the extent to lost if no member has an intact copy of its record.
func (w *Writeback) load(ctx context.Context, p []byte, log logfile.Name, view *logfile.View, x *extent.Extent, lost *extent.Ranges) error {
	err := w.cfg.Logs.Read(ctx, p, log, view, x)
	if err == nil {
		return nil
	}
	_, damaged := errors.AsType[*logfile.CorruptError](err)
	if report.IsMediumError(err) {
		damaged = w.cfg.Logs.HasBadSector(log, x.Record())
	}
	if !damaged || !w.mayLose(ctx) {
		return fmt.Errorf("writeback: %w", err)
	}
	w.rep.Log.Error("a logged write is lost; its range gives errors until it is written", "offset", x.Off, "bytes", x.Len, "error", err)
	lost.Add(x.Range())
	return nil
}

// mayLose reports whether the cycles have waited long enough for data that no member supplies. That ends before the disk
// counts as failed.
func (w *Writeback) mayLose(ctx context.Context) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lackingSince.IsZero() {
		w.lackingSince = time.Now()
	}
	return ctx.Err() == nil && time.Since(w.lackingSince) >= w.cfg.FailureTimeout/2
}
