package device

import (
	"context"
	"errors"
	"fmt"

	"mars/device/internal/disk"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
)

// ChecksumStatus tells how far the checksums of EngineConfig.Checksums protect a disk.
type ChecksumStatus struct {
	Kept    bool  // writes get checksums; false after they were dropped, until Engine.FillChecksums
	Covered int64 // bytes of the device that have checksums; it equals the size only if none is missing
	Bytes   int64 // that the checksums take in the file system of the logs
}

// Checksums returns that part of the Status, at less cost. It does not block.
func (e *Engine) Checksums() ChecksumStatus {
	return ChecksumStatus{Kept: e.disk.KeepsChecksums(), Covered: e.disk.CoveredBytes(), Bytes: e.disk.ChecksumBytes()}
}

// Pacer is called with the number of bytes that a background job has read. It waits until the job may go on.
type Pacer = disk.Pacer

// FillChecksums computes the checksums that are unknown from the content of the disk, in one pass. If they were dropped,
// it begins to keep them again. Clients, replay and writeback go on meanwhile. The pass skips bad sectors, and does not
// return to a block whose checksum becomes unknown later, so checksums can still be missing afterwards.
//
// The caller checks that the disk is consistent, and that there is space. In emergency mode it returns ErrDirect.
func (e *Engine) FillChecksums(ctx context.Context, pace Pacer) error {
	e.filling.Lock()
	defer e.filling.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(e.ctx, func() { cancel(context.Cause(e.ctx)) })()
	yielding := func(ctx context.Context, bytes int64) error {
		e.logging.YieldToClientSync(ctx)
		return pace(ctx, bytes)
	}
	err := context.Cause(e.ctx)
	if err == nil {
		err = e.diskWriter.StartChecksums()
	}
	if err == nil {
		err = e.importScrubSums(ctx, yielding)
	}
	if err == nil {
		err = e.diskWriter.FillChecksums(ctx, yielding)
	}
	e.rep.Notify()
	if err != nil {
		return fmt.Errorf("compute the checksums of resource %s: %w", e.cfg.Resource, err)
	}
	return nil
}

// DropChecksums removes the checksums and frees their space, until the next FillChecksums. The log gets the reason.
func (e *Engine) DropChecksums(reason string) error {
	defer e.rep.Notify()
	return e.disk.DropChecksums(errors.New(reason))
}

// AcceptBlocks heals the blocks of a range that fail their checksums. Those that no member can heal get the checksum of
// the content that they have. It reports whether it has accepted any.
func (e *Engine) AcceptBlocks(r extent.Range) (accepted bool) {
	for block := range badblocks.Aligned(e.diskWriter.Blocks(r), disk.BlockSize) {
		content := snapshot.AlignedBuffer(int(block.Len))
		err := e.disk.ForSnapshots(&e.readRepairer).ReadDirect(content, block.Off)
		mismatch, isCorrupt := errors.AsType[*disk.Mismatch](err)
		if isCorrupt && mismatch.Found != nil && e.disk.Heal(mismatch, mismatch.Found) == nil {
			e.rep.Log.Warn("a block that did not match its checksum was accepted as it is",
				logkey.Because, "a forced repair has chosen this copy", "offset", block.Off)
			accepted = true
		}
	}
	return accepted
}

// closeChecksums is called when nothing writes to the disk. clean: the disk has everything.
func (e *Engine) closeChecksums(clean bool) {
	e.filling.Lock()
	defer e.filling.Unlock()
	e.disk.CloseChecksums(clean)
}

// isChecked reports whether each byte that a read of a range returns was compared with a checksum. Records of the log
// always are.
func (e *Engine) isChecked(r extent.Range) bool {
	if !e.disk.KeepsChecksums() {
		return false
	}
	for _, part := range e.idx.Unlogged(extent.Ranges{r}) {
		if !e.disk.IsChecked(part) {
			return false
		}
	}
	return true
}
