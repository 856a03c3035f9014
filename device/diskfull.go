package device

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"mars/device/internal/extent"
	"mars/device/internal/report"
)

// A full disk (the file system below an image file, or the pool of a thin volume) cannot take the oldest layer, while the
// TRIM that would free space is in a newer one. So writeback joins these layers: then it does not write what the TRIM
// covers, and it frees the discarded ranges first.

// isDiskFull reports whether err is a lack of space on the disk. Writeback also syncs the log, which can lack space,
// too.
func isDiskFull(err error) bool {
	var log report.LogError
	return report.NoSpace(err) && !errors.As(err, &log)
}

// diskFull reports whether writeback has failed because the disk has no space.
func (e *Engine) diskFull() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return isDiskFull(e.diskErr)
}

// diskFullError is the error of writers that wait for writeback when the disk has been full for
// EngineConfig.FullPatience; before that it is nil. Each failed cycle wakes them.
func (e *Engine) diskFullError() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !isDiskFull(e.diskErr) || time.Since(e.diskFullSince) < e.cfg.FullPatience {
		return nil
	}
	return fmt.Errorf("%w: resource %s: disk %s is full; make room below it", syscall.ENOSPC, e.cfg.Resource, e.disk.Path())
}

// hurryOrFail starts a writeback cycle at once, because a writer waits for room in the index. It returns an error if
// the disk has been full for EngineConfig.FullPatience.
func (e *Engine) hurryOrFail() error {
	e.wb.hurry()
	return e.diskFullError()
}

// discardFirst frees the discarded ranges of a layer before its data is written. It only makes room: afterwards the
// whole layer is written, whether this worked or not.
func (e *Engine) discardFirst(l *extent.Layer) {
	for c := l.Extents.First(); l.Extents.At(c) != nil; {
		var r run
		if r, c = nextRun(&l.Extents, c); r.kind == extent.Discard {
			e.guard.beginWriteback(r.off, r.len)
			e.disk.free(e.ctx, r.off, r.len)
			e.guard.endWriteback(r.off, r.len)
		}
	}
	_ = e.disk.Flush() // a thin pool frees the space only then
}
