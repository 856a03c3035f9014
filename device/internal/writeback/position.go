package writeback

import (
	"context"
	"errors"
	"fmt"

	"mars/internal/storage/extent"
	"mars/logfile"
)

// Position returns the replay position and the end of the dirty zone.
func (w *Writeback) Position() (applied logfile.Position, dirtyEnd int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.applied, w.dirtyEnd
}

// DirtyZoneEnd is the end of the dirty zone, in the log of the replay position.
func (w *Writeback) DirtyZoneEnd() int64 {
	_, end := w.Position()
	return end
}

// Repaired reports whether the index has all records of the dirty zone, so that writeback repairs it.
func (w *Writeback) Repaired() bool {
	applied, dirtyEnd := w.Position()
	end := w.idx.End()
	return end.Log != applied.Log || end.Offset >= dirtyEnd
}

// HasDirtyZone reports whether the disk is not exactly at a log position.
func (w *Writeback) HasDirtyZone() bool {
	applied, dirtyEnd := w.Position()
	return applied.Offset != dirtyEnd
}

// Err returns the error of the last cycle.
func (w *Writeback) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(w.diskErr, w.checkpointerErr)
}

// setPosition changes what Position returns.
func (w *Writeback) setPosition(applied logfile.Position, dirtyEnd int64) {
	w.mu.Lock()
	w.applied, w.dirtyEnd = applied, dirtyEnd
	w.mu.Unlock()
	w.rep.Notify()
}

// Drain returns when everything that was logged or replayed before the call is on the disk, flushed and
// checkpointed. Clients and replay go on meanwhile.
func (w *Writeback) Drain(ctx context.Context) error {
	defer w.Force()()
	end := w.idx.End()
	var cause error
	err := w.rep.Await(ctx, func() (bool, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		cause = errors.Join(w.diskErr, w.checkpointerErr)
		return w.unlessFailed(!extent.After(end, w.applied))
	})
	if err != nil {
		return errors.Join(fmt.Errorf("resource %s: writeback: %w", w.rep.Resource, err), cause)
	}
	return nil
}

// Progress grows while writeback makes progress, and is 0 while it fails. So a caller can tell a slow disk from a
// broken one.
func (w *Writeback) Progress() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.diskErr != nil || w.checkpointerErr != nil {
		return 0
	}
	return w.idx.WrittenBack()
}

// AwaitExact waits until the position of the disk is the end of the index. With failFast it returns at the first error
// of a cycle. The caller uses Force.
func (w *Writeback) AwaitExact(ctx context.Context, failFast bool) error {
	var cause error
	err := w.rep.Await(ctx, func() (bool, error) {
		end := w.idx.End()
		w.mu.Lock()
		defer w.mu.Unlock()
		cause = errors.Join(w.diskErr, w.checkpointerErr)
		if failFast && cause != nil {
			return false, errors.New("stopped after a failed cycle")
		}
		return w.unlessFailed(w.applied == end)
	})
	if err != nil {
		return errors.Join(fmt.Errorf("resource %s: writeback: %w", w.rep.Resource, err), cause)
	}
	return nil
}

// CutDirtyZone makes the dirty zone end at an offset from now on, because the rest of its log is lost.
func (w *Writeback) CutDirtyZone(end int64) {
	applied, _ := w.Position()
	w.cfg.Writer.Turn.Lock()
	defer w.cfg.Writer.Turn.Unlock()
	w.announced = end
	w.setPosition(applied, end)
}

// State is a snapshot of a Writeback.
type State struct {
	Applied         logfile.Position // the disk has everything before it
	DirtyEnd        int64            // end of the dirty zone in Applied.Log
	DiskErr         error            // the last cycle has failed at the disk or the log
	CheckpointerErr error            // it has failed at the Checkpointer, the change tracker, the fingerprint or the hook
}

// State returns a snapshot.
func (w *Writeback) State() State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return State{w.applied, w.dirtyEnd, w.diskErr, w.checkpointerErr}
}
