package device

import (
	"context"
	"errors"
	"fmt"

	"mars/device/internal/disk"
	"mars/internal/storage/extent"
)

// ChecksumStatus tells how far the checksums of EngineConfig.Checksums protect a disk.
type ChecksumStatus struct {
	Kept    bool  // writes get checksums; false after they were dropped, until Engine.FillChecksums
	Covered int64 // bytes of the device that have checksums; it equals the size only if none is missing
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
	err := context.Cause(e.ctx)
	if err == nil {
		err = e.diskWriter.FillChecksums(ctx, func(ctx context.Context, bytes int64) error {
			e.logging.YieldToClientSync(ctx)
			return pace(ctx, bytes)
		})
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
