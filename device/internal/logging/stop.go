package logging

import (
	"context"
	"errors"
	"fmt"

	"mars/device/internal/logio"
	"mars/device/internal/report"
	"mars/internal/storage/extent"
)

// maxFinalBacklog is how much log may be left to write back when writers are stopped, in bytes.
const maxFinalBacklog = 4 << 20

// ShrinkBacklog writes back while clients go on writing, until little is left, the log has failed, or clients are
// faster than the disk.
func (l *Log) ShrinkBacklog(ctx context.Context) error {
	const rounds = 8
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for range rounds {
		if l.failed.Load() != nil || l.idx.Stats().LogBytes <= maxFinalBacklog {
			return nil
		}
		end := l.idx.End()
		done := l.wb.Force()
		err := l.rep.Await(ctx, func() (bool, error) {
			at, _ := l.wb.Position()
			return l.failed.Load() != nil || !extent.After(end, at), l.rep.FailureErr()
		})
		done()
		if err != nil {
			return fmt.Errorf("resource %s: writeback: %w", l.rep.Resource, err)
		}
	}
	return nil
}

// Suspend closes the log for good; then it is durable and complete. Writers wait for emergency mode or for another
// log.
func (l *Log) Suspend() error {
	w := l.Writer()
	if w != nil && l.failed.Load() == nil {
		if _, err := w.Finish(); err != nil { // most of it, while writes go on
			return l.Fail(w, err)
		}
	}
	l.close(errLogSuspended)
	if err := l.finish(); err != nil {
		l.refuse(err)
		return err
	}
	return nil
}

// Stop closes and completes the log. From now on writers get the error refuse.
func (l *Log) Stop(refuse error) error {
	l.close(refuse)
	return l.finish()
}

// refuse sets the error that writers get while there is no log.
func (l *Log) refuse(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noWriterErr = err
}

// Abandon closes the writer as the last step of an engine. Writers get report.ErrClosed.
func (l *Log) Abandon() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writer != nil {
		l.writer.Close()
	}
	l.writer, l.noWriterErr = nil, report.ErrClosed
}

// close closes the writer. The log is durable, or marked as failed, before writer becomes nil: a FLUSH succeeds
// then.
func (l *Log) close(refuse error) {
	l.mu.Lock()
	w := l.writer
	if w != nil && l.failed.Load() == nil {
		if _, err := w.Finish(); err != nil {
			l.Fail(w, err)
		}
	}
	l.writer, l.noWriterErr = nil, refuse
	l.mu.Unlock()
	if w == nil {
		return
	}
	if err := w.Close(); err != nil {
		l.Fail(w, err)
	}
	logio.SetWriter(l.ref, nil)
}

// finish completes a log whose writer is closed. If only a write has failed, everything before it is durable: the
// log is cut there, and the failure is over.
func (l *Log) finish() error {
	if f := l.failed.Load(); f != nil {
		end := l.idx.End().Offset
		if d, err := l.chain.Durable(l.ref.Name); err != nil || d < end {
			f = &logFailure{report.LogError{Err: f.err.Err}} // a part of the log is not durable: only another log helps
			l.failed.Store(f)
			return f.err
		}
		if err := errors.Join(l.chain.CutExcess(), l.chain.Truncate(l.ref.Name, end)); err != nil {
			return err
		}
		l.failed.Store(nil)
	}
	l.chain.MarkComplete(l.ref.Name)
	return nil
}
