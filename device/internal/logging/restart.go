package logging

import (
	"fmt"

	"mars/device/internal/logio"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// Restart continues in a new log after the old one has failed. Acknowledged records
// may be in the page cache of the old log only, and after a failed sync no later sync of
// it can be trusted. So the records after its durable end are logged again in the new
// log, the index is built again from both, and the old log is cut. After a crash in
// between, each record is still there exactly once (logfile.Chain.NoteExcess).
func (l *Log) Restart(op string, name logfile.Name) error {
	l.close(l.failed.Load().err)
	l.cfg.Writer.Turn.Lock() // no cycle reads frozen memtables
	defer l.cfg.Writer.Turn.Unlock()
	if err := l.chain.CutExcess(); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	old := l.ref.Name
	good := l.idx.End().Offset
	durable, err := l.chain.Durable(old)
	if err != nil && durable == 0 && good > 0 {
		l.rep.Log.Warn("nothing of the failed log is durable", "log", old.String(), "error", err)
	}
	var ref *extent.Log
	if durable >= good { // only a write has failed: cut off its remains
		if err = l.chain.Truncate(old, good); err == nil {
			ref, err = l.create(name)
		}
		if err == nil {
			l.cfg.Lineage.Begin(l.idx.End(), name)
		}
	} else {
		ref, err = l.relog(name, logfile.Position{Log: old, Offset: durable}, good)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	l.chain.MarkComplete(old)
	l.install(ref)
	return nil
}

// relog creates log name with the records of the old log from position old up to offset good. Then it replaces the
// index, and cuts the old log at old.
func (l *Log) relog(name logfile.Name, old logfile.Position, good int64) (*extent.Log, error) {
	l.rep.Log.Warn("records that were acknowledged but never became durable are logged again",
		"from", old.String(), "to", good, "log", name.String())
	applied, _ := l.wb.Position()
	fresh := extent.NewIndex(applied, l.cfg.Limits)
	successor := func(log logfile.Name) (logfile.Name, error) { return l.cfg.Logs.Successor(l.idx, l.cfg.Host, log) }
	if err := l.cfg.Logs.Fill(l.ctx, fresh, old, l.cfg.Size(), successor); err != nil {
		return nil, err
	}
	ref := &extent.Log{Name: name, Index: fresh}
	fresh.BeginLog(ref)
	l.cfg.Lineage.Begin(old, name)
	err := l.open(ref, func(w *logfile.Writer) error {
		err := l.cfg.Logs.Scan(l.ctx, old.Log, old.Offset, good, l.cfg.Size(), func(rec *logfile.Record) error {
			if rec.Code == logfile.CodeLineage {
				return nil // the new log has its own
			}
			_, err := w.Append([]logfile.Entry{{Pos: rec.Pos, Code: rec.Code, Data: rec.Data}})
			return err
		})
		if err != nil {
			return err
		}
		return l.chain.NoteExcess(old)
	})
	if err != nil {
		return nil, err
	}
	ref.Index = l.idx
	l.idx.Replace(fresh)
	l.mu.Lock()
	l.ref = ref
	l.mu.Unlock()
	if err := l.chain.CutExcess(); err != nil { // StartLogging repeats it before another log is created
		logio.WriterOf(ref).Close() // its records are durable
		logio.SetWriter(ref, nil)
		return nil, err
	}
	return ref, nil
}
