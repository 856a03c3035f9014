package device

import (
	"errors"

	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/logfile"
)

// follower passes the progress of writeback on to the snapshot store and to the scrub checksums, if the engine has
// them. It implements writeback.Snapshots.
type follower struct{ e *Engine }

// window returns the recovery window of the snapshot store; nil if the engine has none.
func (f follower) window() *snapshot.RecoveryWindow {
	if f.e.cfg.Snapshots == nil {
		return nil
	}
	return snapshot.RecoveryWindowOf(f.e.cfg.Snapshots)
}

// limitMemtables makes writeback reach a position as often as retention needs one.
func (f follower) limitMemtables() {
	if window := f.window(); window != nil {
		f.e.idx.LimitMemtables(window.CycleBytes())
	}
}

func (f follower) BeforeMemtable(l *extent.Memtable) error {
	f.e.readRepair.BeforeMemtable(l)
	f.e.cfg.EditSigns.ScrubSums().Writing(l.Extents.Ranges())
	if f.window() == nil {
		return nil
	}
	f.limitMemtables()
	if f.window().On() && f.e.readRepair != nil {
		// The scan repairs damaged records before the recovery window copies them. Writeback and the recovery window
		// notice those that remain.
		_ = f.e.reader.Logs.Scan(f.e.ctx, l.Log.Name, l.Start, l.End, f.e.Size(), func(*logfile.Record) error { return nil })
	}
	return f.window().Keep(f.e.ctx, snapshot.Records{
		Log: l.Log.Name, Start: l.Start, End: l.End, Writes: l.Extents.Count > 0, Size: f.e.Size(), File: chainFile{f.e.cfg.Chain, l.Log.Name},
	})
}

// chainFile reads one log of a chain, from memory where that has it.
type chainFile struct {
	chain *logfile.Chain
	log   logfile.Name
}

func (c chainFile) ReadAt(p []byte, off int64) (int, error) {
	if c.chain.Tail().Copy(c.log, p, off) == len(p) {
		return len(p), nil
	}
	return c.chain.ReadAt(c.log, p, off)
}

func (f follower) AtPosition(at logfile.Position) {
	if window := f.window(); window != nil && window.On() && f.unusable(true) == nil {
		window.AtPosition(at, f.e.Size())
	}
}

func (f follower) Needs(token string) bool { return snapshot.IsRewindBarrier(token) }

// unusable returns why the disk does not have the content of its position; nil if the engine knows no reason.
func (f follower) unusable(exact bool) error {
	switch {
	case !exact:
		return errors.New("the disk has later writes")
	case f.e.diskWriter.Syncing():
		return errors.New("a resync is writing to the disk")
	}
	return f.e.disk.Truncated()
}

// AtBarrier takes the snapshot for a barrier. For a scrub it only logs a failure, because writeback must go on: the
// caller of Engine.Mark then finds that the disk has passed the barrier without a snapshot.
func (f follower) AtBarrier(token string, at logfile.Position, exact bool) error {
	e := f.e
	if f.window() == nil || e.cfg.AtMark == nil {
		return nil
	}
	if snapshot.IsRewindBarrier(token) {
		err := f.unusable(exact)
		if _, consistent := e.cfg.AtMark(token); !consistent {
			err = errors.New("the disk was not consistent")
		}
		return f.window().AtRewindBarrier(token, at, e.Size(), err)
	}
	if !exact || e.diskWriter.Syncing() {
		return nil
	}
	spec, wanted := e.cfg.AtMark(token)
	if !wanted {
		return nil
	}
	err := e.disk.Truncated()
	if err == nil {
		_, err = e.cfg.Snapshots.Take(spec, at, e.Size())
	}
	if err != nil && !errors.Is(err, snapshot.ErrExists) { // it exists if a crash came before the checkpoint
		e.rep.Log.Warn("cannot take the snapshot for the scrub, so this copy is not scrubbed", "position", at.String(), "error", err)
	}
	return nil
}
