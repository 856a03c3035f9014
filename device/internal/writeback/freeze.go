package writeback

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/device/internal/disk"
	"mars/logfile"
)

// AtExactPosition waits until the disk is exactly at a log position that is not before the present end of the index, and
// calls f with Writer.Turn held. It fails as soon as allowed returns an error.
func (w *Writeback) AtExactPosition(ctx context.Context, allowed func() error, f func(at logfile.Position) error) error {
	defer w.Force()()
	end := w.idx.End()
	exact := func() (bool, error) {
		if err := allowed(); err != nil {
			return false, err
		}
		at, dirtyEnd := w.Position()
		return dirtyEnd == at.Offset && at.Reached(end), w.rep.FailureErr()
	}
	try := func() (done bool, err error) {
		w.cfg.Writer.Turn.Lock()
		defer w.cfg.Writer.Turn.Unlock()
		if ok, err := exact(); !ok || err != nil { // another cycle has begun and failed
			return false, err
		}
		at, _ := w.Position()
		return true, f(at)
	}
	for {
		if err := w.rep.Await(ctx, exact); err != nil {
			return errors.Join(fmt.Errorf("resource %s: bring the disk to a log position: %w", w.rep.Resource, err), w.Err())
		}
		if done, err := try(); done || err != nil {
			return err
		}
	}
}

// Freeze keeps the disk at the position of AtExactPosition; see device.Engine.Hold.
func (w *Writeback) Freeze(ctx context.Context, ended func(error), allowed func() error) (h *disk.Freeze, err error) {
	err = w.AtExactPosition(ctx, allowed, func(at logfile.Position) (err error) {
		if h, err = w.cfg.Writer.Freeze(at, ended); err != nil {
			return w.rep.StateErr("freeze the disk", err.Error())
		}
		w.waitingSince = time.Time{}
		w.frozen.Store(true)
		return nil
	})
	return h, err
}

// Advances reports whether writeback is limited only by the speed of the disk: that is not frozen, and has no error.
func (w *Writeback) Advances() bool {
	return !w.frozen.Load() && w.rep.Failure() == nil && w.Err() == nil
}

// checkFreeze reports whether writeback has to wait because the disk is frozen, and when to check again. It ends a
// freeze for which clients or a control operation have waited too long. The caller holds Writer.Turn.
func (w *Writeback) checkFreeze() (held bool, due time.Duration) {
	defer func() { w.frozen.Store(held) }()
	if !w.cfg.Writer.Held() {
		return false, 0
	}
	look := max(w.cfg.FreezeTimeout/10, time.Millisecond)
	var why error
	switch {
	case w.cfg.LogFull():
		why = errors.New("the log has no space, and old logs can be removed only after writeback")
	case w.forced.Load() > 0:
		why = errors.New("a role change, a detach or a stop of marsd needs the disk")
	case w.idx.Waiters() > 0 && w.cfg.Primary():
		why = errors.New("clients wait until the disk takes their writes")
	default:
		w.waitingSince = time.Time{}
		return true, look
	}
	if w.waitingSince.IsZero() {
		w.waitingSince = time.Now()
	}
	if time.Since(w.waitingSince) < w.cfg.FreezeTimeout {
		return true, look
	}
	w.cfg.Writer.EndFreezeLocked(why)
	return false, 0
}
