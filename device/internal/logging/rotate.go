package logging

import (
	"context"
	"fmt"

	"mars/device/internal/logio"
	"mars/logfile"
)

// maxMemtables is the number of memtables at which Rotate and Barrier wait for writeback: each one makes every read
// slower.
const maxMemtables = 64

// Rotate continues in log name; see device.Engine.Rotate. Errors begin with op.
func (l *Log) Rotate(op string, name logfile.Name) error {
	if cur := l.idx.End(); cur.Log == name {
		return nil
	}
	if err := l.MayWrite(name); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := l.awaitMemtables(l.ctx); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	old, oldRef := l.writer, l.ref
	if _, err := old.Finish(); err != nil { // most of it, while writes go on
		return fmt.Errorf("%s: %w", op, l.Fail(old, err))
	}
	ref, err := l.create(name)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	l.mu.Lock()
	if _, err := old.Sync(); err != nil {
		l.mu.Unlock()
		logio.WriterOf(ref).Close()
		return fmt.Errorf("%s: %w", op, l.Fail(old, err))
	}
	l.cfg.Lineage.Begin(l.idx.End(), name)
	l.idx.ContinueIn(ref)
	l.writer, l.ref = logio.WriterOf(ref), ref
	l.mu.Unlock()
	err = old.Close() // everything in it is durable
	logio.SetWriter(oldRef, nil)
	l.chain.MarkComplete(old.Name())
	l.wb.Wake()
	l.rep.Notify()
	if err != nil {
		l.rep.Log.Warn("close of a rotated log failed; all of it is durable", "log", old.Name().String(), "error", err)
	}
	return nil
}

// awaitMemtables waits until there are fewer than maxMemtables, or the disk has failed.
func (l *Log) awaitMemtables(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, l.cfg.RotateTimeout,
		fmt.Errorf("%d parts of the log wait for writeback to %s", maxMemtables, l.cfg.Disk.Path()))
	defer cancel()
	defer l.wb.Force()()
	return l.rep.Await(ctx, func() (bool, error) {
		return l.idx.Stats().Memtables < maxMemtables || l.rep.Failure() != nil, nil
	})
}
