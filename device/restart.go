package device

import (
	"fmt"

	"mars/device/internal/extent"
	"mars/logfile"
)

// restartLog continues in a new log after the old one has failed. Acknowledged records
// may be in the page cache of the old log only, and after a failed sync no later sync of
// it can be trusted. So the records behind its durable end are logged again in the new
// log, the index is built again from both, and the old log is cut. After a crash in
// between, each record is still there exactly once (logfile.Chain.NoteExcess).
func (e *Engine) restartLog(op string, name logfile.Name) error {
	e.closeLog(e.failed.Load().err)
	e.diskWriter.Turn.Lock() // no cycle reads frozen layers
	defer e.diskWriter.Turn.Unlock()
	if err := e.chain.CutExcess(); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	old := e.ref.Name
	good := e.idx.End().Offset
	durable, err := e.chain.Durable(old)
	if err != nil && durable == 0 && good > 0 {
		e.log.Warn("nothing of the failed log is durable", "log", old.String(), "error", err)
	}
	var ref *extent.Log
	if durable >= good { // only a write has failed: cut off its remains
		if err = e.chain.Truncate(old, good); err == nil {
			ref, err = e.createLog(name)
		}
		if err == nil {
			e.cfg.Lineage.Begin(e.idx.End(), name)
		}
	} else {
		ref, err = e.relog(name, logfile.Position{Log: old, Offset: durable}, good)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	e.chain.MarkComplete(old)
	e.install(ref)
	return nil
}

// relog creates log name with the records of the old log from position old up to offset good. Then it replaces the
// index, and cuts the old log at old.
func (e *Engine) relog(name logfile.Name, old logfile.Position, good int64) (*extent.Log, error) {
	e.log.Warn("records that were acknowledged but never became durable are logged again",
		"from", old.String(), "to", good, "log", name.String())
	applied, _ := e.wb.Position()
	fresh := extent.NewIndex(applied, e.cfg.indexLimits())
	if err := e.reader.Logs.Fill(e.ctx, fresh, old, e.Size(), e.successor); err != nil {
		return nil, err
	}
	ref := &extent.Log{Name: name, Index: fresh}
	fresh.BeginLog(ref)
	e.cfg.Lineage.Begin(old, name)
	err := e.openLog(ref, func(w *logfile.Writer) error {
		err := e.reader.Logs.Scan(e.ctx, old.Log, old.Offset, good, e.Size(), func(rec *logfile.Record) error {
			if rec.Code == logfile.CodeLineage {
				return nil // the new log has its own
			}
			_, err := w.Append([]logfile.Entry{{Pos: rec.Pos, Code: rec.Code, Data: rec.Data}})
			return err
		})
		if err != nil {
			return err
		}
		return e.chain.NoteExcess(old)
	})
	if err != nil {
		return nil, err
	}
	ref.Index = e.idx
	e.idx.Replace(fresh)
	e.logMu.Lock()
	e.ref = ref
	e.logMu.Unlock()
	if err := e.chain.CutExcess(); err != nil { // StartLogging repeats it before another log is created
		ref.Writer.Load().Close() // its records are durable
		ref.Writer.Store(nil)
		return nil, err
	}
	return ref, nil
}
