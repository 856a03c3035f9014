package device

import (
	"errors"
	"fmt"
	"io"

	"mars/logfile"
)

// restartLog continues in a new log after the old one has failed. Acknowledged records
// may be in the page cache of the old log only, and after a failed sync no later sync of
// it can be trusted. So the records behind its durable end are logged again in the new
// log, the index is built again from both, and the old log is cut. After a crash in
// between, each record is still there exactly once (logfile.Chain.NoteExcess).
func (e *Engine) restartLog(op string, name logfile.Name) error {
	e.closeLog(e.failed.Load().err)
	e.wb.cycle.Lock() // no cycle reads frozen layers
	defer e.wb.cycle.Unlock()
	if err := e.chain.CutExcess(); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	old := e.ref.name
	good := e.idx.end().Offset
	durable, err := e.chain.Durable(old)
	if err != nil && durable == 0 && good > 0 {
		e.log.Warn("nothing of the failed log is durable", "log", old.String(), "error", err)
	}
	var ref *logRef
	if durable >= good { // only a write has failed: cut off its remains
		if err = e.chain.Truncate(old, good); err == nil {
			ref, err = e.createLog(name)
		}
		if err == nil {
			e.cfg.Lineage.Begin(e.idx.end(), name)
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
func (e *Engine) relog(name logfile.Name, old logfile.Position, good int64) (*logRef, error) {
	e.log.Warn("records that were acknowledged but never became durable are logged again",
		"from", old.String(), "to", good, "log", name.String())
	applied, _ := e.position()
	fresh := newExtentIndex(applied, &e.cfg)
	if err := e.rebuild(fresh, old); err != nil {
		return nil, err
	}
	ref := &logRef{name: name, index: fresh}
	fresh.freeze(ref, 0)
	e.cfg.Lineage.Begin(old, name)
	err := e.openLog(ref, func(w *logfile.Writer) error {
		err := e.scan(old.Log, old.Offset, good, func(rec *logfile.Record) error {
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
	ref.index = e.idx
	e.idx.replace(fresh.list)
	e.logMu.Lock()
	e.ref = ref
	e.logMu.Unlock()
	if err := e.chain.CutExcess(); err != nil { // StartLogging repeats it before another log is created
		ref.writer.Load().Close() // its records are durable
		ref.writer.Store(nil)
		return nil, err
	}
	return ref, nil
}

// rebuild fills x with the records from its start to end.
func (e *Engine) rebuild(x *extentIndex, end logfile.Position) error {
	for {
		cur := x.end()
		to := end.Offset
		if cur.Log != end.Log {
			n, err := e.chain.Size(cur.Log)
			if err != nil {
				return err
			}
			to = n
		}
		err := e.scan(cur.Log, cur.Offset, to, func(rec *logfile.Record) error {
			ext, err := e.recordExtent(rec, cur.Log)
			if err == nil {
				x.add(ext, rec.End())
			}
			return err
		})
		if err != nil || cur.Log == end.Log {
			return err
		}
		next, err := e.successor(cur.Log)
		if err != nil || next.IsZero() {
			return errors.Join(err, fmt.Errorf("nothing follows %v", cur.Log))
		}
		x.freeze(&logRef{name: next}, 0)
	}
}

// scan calls f for the records [from, to) of a log.
func (e *Engine) scan(log logfile.Name, from, to int64, f func(*logfile.Record) error) error {
	if from >= to {
		return nil
	}
	r, err := e.chain.NewReader(log, logfile.ReaderOptions{Mode: e.cfg.ReaderMode, Start: from, End: to, MaxPos: e.Size()})
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		rec, err := r.Next(e.ctx)
		if err == nil {
			err = f(rec)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
