package logging

import (
	"context"
	"errors"
	"fmt"

	"mars/device/internal/report"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// Barrier appends a barrier to the log and makes it durable; see device.Engine.Mark.
func (l *Log) Barrier(ctx context.Context, token string) (logfile.Position, error) {
	const op = "append a barrier"
	entry, err := extent.BarrierEntry(token)
	if err == nil {
		err = l.awaitMemtables(ctx) // the barrier ends a memtable
	}
	if err != nil {
		return logfile.Position{}, fmt.Errorf("%s: %w", op, err)
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	w, err := l.openWriter(op)
	if err != nil {
		return logfile.Position{}, err
	}
	end, err := w.Append([]logfile.Entry{entry})
	if err != nil {
		return logfile.Position{}, l.Fail(w, err)
	}
	if err := l.syncWriter(w); err != nil {
		return logfile.Position{}, err
	}
	return logfile.Position{Log: w.Name(), Offset: end}, nil
}

// openWriter returns the writer for a control operation, or why the log takes no records. mu is held.
func (l *Log) openWriter(op string) (*logfile.Writer, error) {
	switch f := l.failed.Load(); {
	case f != nil:
		return nil, l.rep.StateErr(op, f.err.Error())
	case l.writer != nil:
		return l.writer, nil
	case errors.Is(l.noWriterErr, errLogSuspended):
		return nil, fmt.Errorf("%s: resource %s: %w", op, l.rep.Resource, report.ErrDirect)
	}
	return nil, l.rep.StateErr(op, "this node writes no log")
}
