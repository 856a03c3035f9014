package device

import (
	"context"
	"iter"

	"mars/device/internal/disk"
	"mars/device/internal/syncer"
	"mars/internal/format/lineage"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/logfile"
)

// This file tells the store of scrub checksums about each change of the disk, and lets it check the source of a resync.

// onBranch returns a position with the identity of its log. An empty log has none yet.
func (e *Engine) onBranch(log logfile.Name, offset int64) lineage.LogPoint {
	at := lineage.LogPoint{Position: logfile.Position{Log: log, Offset: offset}}
	if offset > 0 {
		record, _ := e.cfg.Lineage.Record(log)
		at.ID = record.ID
	}
	return at
}

// connectScrubSums lets the checksum store see each position of the disk. It returns the hook that tells it of unlogged
// writes and then calls next, which may be nil.
func (e *Engine) connectScrubSums(next disk.Hook) disk.Hook {
	if e.cfg.ScrubSums == nil {
		return next
	}
	e.cfg.Positions = scrubSumsCheckpointer{e.cfg.Positions, e}
	return func(why disk.Cause, ranges iter.Seq2[int64, int64]) error {
		if why == disk.ByEmergency || why == disk.ByFullSync {
			e.cfg.ScrubSums.WritingUnlogged(ranges)
		}
		if next == nil {
			return nil
		}
		return next(why, ranges)
	}
}

// attachScrubSums is called when the parts exist, and before they run.
func (e *Engine) attachScrubSums(from logfile.Position, dirtyEnd int64) {
	if l := e.cfg.ScrubSums; l != nil {
		l.Attach(scrubSumsDisk{e}, e.onBranch(from.Log, max(from.Offset, dirtyEnd)), e.cfg.Empty.Unlogged || e.cfg.Empty.Replaced)
	}
}

// noteIdle saves the times of the image files with the scrub checksums, unless writeback has yet to finish a dirty
// zone.
func (e *Engine) noteIdle(offset, dirtyEnd int64) {
	if l := e.cfg.ScrubSums; l != nil && dirtyEnd <= offset {
		l.Idle()
	}
}

// detachScrubSums is called when nothing writes to the disk. clean: the disk has everything.
func (e *Engine) detachScrubSums(clean bool) {
	if l := e.cfg.ScrubSums; l != nil {
		l.Detach(clean)
	}
}

// scrubSumsCheckpointer lets the checksum store save the changed ranges before a position is published.
type scrubSumsCheckpointer struct {
	PositionStore
	e *Engine
}

func (j scrubSumsCheckpointer) Dirty(log logfile.Name, min, end int64) error {
	j.e.cfg.ScrubSums.Move(j.e.onBranch(log, end))
	return j.PositionStore.Dirty(log, min, end)
}

func (j scrubSumsCheckpointer) Checkpoint(log logfile.Name, min, end int64) error {
	j.e.cfg.ScrubSums.Move(j.e.onBranch(log, end))
	j.e.cfg.ScrubSums.Settle()
	j.e.noteIdle(min, end)
	return j.PositionStore.Checkpoint(log, min, end)
}

// scrubSumsDisk is the scrubsums.Disk of an engine.
type scrubSumsDisk struct{ e *Engine }

func (d scrubSumsDisk) Identity() string {
	return d.e.disk.Identity(d.e.cfg.Empty)
}

func (d scrubSumsDisk) OfflineFingerprint() (emptymap.OfflineFingerprint, error) {
	return d.e.disk.OfflineFingerprints()
}

func (d scrubSumsDisk) Images() ([]scrubsums.ImageTimes, error) { return d.e.disk.ImageTimes() }

func (d scrubSumsDisk) FinalImages() ([]scrubsums.ImageTimes, error) {
	return d.e.disk.FinalImageTimes()
}

func (d scrubSumsDisk) Heads() extent.Ranges { return disk.Heads(d.e.Layout()) }

func (d scrubSumsDisk) HasPresent(r extent.Range) bool {
	for piece := range d.e.Layout().Pieces(r.Off, r.Len) {
		if piece.Hole {
			return false
		}
	}
	return d.e.idx.Unlogged(extent.Ranges{r}).Bytes() == r.Len
}

// presentContent is the scrubsums.Content of a device.
type presentContent struct{ *Engine }

func (c presentContent) Extent(off, end int64) (length int64, zero bool, err error) {
	length, zero = c.intactExtent(off, end)
	return length, zero, nil
}

// syncSource returns the device as the resync of another member reads it.
func (e *Engine) syncSource(ctx context.Context) syncer.Content {
	checked := e.cfg.ScrubSums.CheckDevice(ctx, presentContent{e})
	return syncer.Content{
		ReadAt:        checked.ReadAt,
		FindBadBlocks: e.findBadBlocks,
		Extent: func(off, end int64) (int64, bool) {
			length, zero, _ := checked.Extent(off, end) // presentContent returns no error
			return length, zero
		},
	}
}
