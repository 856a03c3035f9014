package device

import (
	"errors"

	"mars/internal/format/lineage"
	"mars/internal/storage/editsign"
	"mars/internal/storage/emptymap"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// This file lets the store of EngineConfig.EditSigns look at the disk when the engine opens and closes it.

// onBranch returns a position with the identity of its log. An empty log has none yet.
func (e *Engine) onBranch(log logfile.Name, offset int64) lineage.LogPoint {
	at := lineage.LogPoint{Position: logfile.Position{Log: log, Offset: offset}}
	if offset > 0 {
		record, _ := e.cfg.Lineage.Record(log)
		at.ID = record.ID
	}
	return at
}

// attachEditSigns is called when the parts exist, and before they run.
func (e *Engine) attachEditSigns(from logfile.Position, dirtyEnd int64) {
	signs := e.cfg.EditSigns
	if signs == nil {
		return
	}
	end := e.onBranch(from.Log, max(from.Offset, dirtyEnd))
	signs.Attach(watchedDisk{e}, end, e.cfg.Empty.Unlogged || e.cfg.Empty.Replaced)
}

// detachEditSigns is called when nothing writes to the disk. clean: the disk has everything.
func (e *Engine) detachEditSigns(clean bool) {
	if signs := e.cfg.EditSigns; signs != nil {
		at, _ := e.wb.Position()
		signs.Detach(watchedDisk{e}, e.onBranch(at.Log, at.Offset), clean)
	}
}

// watchedDisk is the editsign.Disk of an engine.
type watchedDisk struct{ e *Engine }

func (d watchedDisk) Identity() string { return d.e.disk.Identity(d.e.cfg.Empty) }

func (d watchedDisk) OfflineFingerprint() (emptymap.OfflineFingerprint, error) {
	return d.e.disk.OfflineFingerprints()
}

func (d watchedDisk) Images() ([]editsign.ImageTimes, error) { return d.e.disk.ImageTimes() }

func (d watchedDisk) FinalImages() ([]editsign.ImageTimes, error) { return d.e.disk.FinalImageTimes() }

// Edited drops checksums that cover only a part of the disk, because healing would revert only that part of an edit.
// Complete checksums stay, so readers get the content that the log defines.
func (d watchedDisk) Edited() {
	e := d.e
	if e.disk.CoveredBytes() == e.Size() {
		return
	}
	if err := e.disk.DropChecksums(errors.New("another program may have written to the closed disk")); err != nil {
		e.rep.Log.Warn("cannot remove the checksums", logkey.Err, err)
	}
}
