package writeback

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/report"
	"mars/internal/storage/extent"
)

// A full disk (the file system below an image file, or the pool of a thin volume) cannot take the oldest memtable,
// while the TRIM that would free space is in a newer one. So writeback joins these memtables: then it does not write
// what the TRIM covers, and it frees the discarded ranges first.

// isDiskFull reports whether err is a lack of space on the disk. Writeback also syncs the log, which can lack space,
// too.
func isDiskFull(err error) bool {
	var log report.LogError
	return report.NoSpace(err) && !errors.As(err, &log)
}

// DiskFull reports whether writeback has failed because the disk has no space.
func (w *Writeback) DiskFull() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return isDiskFull(w.diskErr)
}

// DiskFullError is the error of writers that wait for writeback when the disk has been full for
// Config.FullTimeout; before that it is nil. Each failed cycle wakes them.
func (w *Writeback) DiskFullError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !isDiskFull(w.diskErr) || time.Since(w.diskFullSince) < w.cfg.FullTimeout {
		return nil
	}
	return w.NoSpaceError()
}

// NoSpaceError is the error of a writer that needs the full disk.
func (w *Writeback) NoSpaceError() error {
	return fmt.Errorf("%w: resource %s: disk %s is full; make room below it", syscall.ENOSPC, w.rep.Resource, w.cfg.Disk.Path())
}

// HurryOrFail starts a writeback cycle at once, because a writer waits for room in the index. It returns an error if
// the disk has failed.
func (w *Writeback) HurryOrFail() error {
	w.Hurry()
	return w.rep.FailureErr()
}

// discardFirst frees the discarded ranges of a memtable before its data is written. It only makes room: afterwards the
// whole memtable is written, whether this worked or not.
func (w *Writeback) discardFirst(out disk.Cycle, l *extent.Memtable) {
	for c := l.Extents.First(); l.Extents.At(c) != nil; {
		var r run
		r, c = nextRun(&l.Extents, c)
		if r.kind == extent.Discard {
			out.Free(w.ctx, r.off, r.len)
		}
	}
	_ = w.cfg.Disk.Flush() // a thin pool frees the space only then
}
