package writeback

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/device/internal/disk"
)

// Hold waits until the disk is exactly at a log position that is not before the present end of the index, and keeps it
// there; see device.Engine.Hold. It fails as soon as allowed returns an error.
func (w *Writeback) Hold(ctx context.Context, ended func(error), allowed func() error) (*disk.Hold, error) {
	defer w.Force()()
	end := w.idx.End()
	exact := func() (bool, error) {
		if err := allowed(); err != nil {
			return false, err
		}
		at, dirtyEnd := w.Position()
		return dirtyEnd == at.Offset && (at.Log.Seq > end.Log.Seq || at.Log == end.Log && at.Offset >= end.Offset), nil
	}
	for {
		if err := w.rep.Await(ctx, exact); err != nil {
			return nil, errors.Join(fmt.Errorf("resource %s: bring the disk to a log position: %w", w.rep.Resource, err), w.Err())
		}
		h, err := w.startHold(exact, ended)
		if h != nil || err != nil {
			return h, err
		}
	}
}

// startHold returns nil if the disk is not exact any more, because another cycle has begun and failed.
func (w *Writeback) startHold(exact func() (bool, error), ended func(error)) (*disk.Hold, error) {
	w.cfg.Writer.Turn.Lock()
	defer w.cfg.Writer.Turn.Unlock()
	if ok, err := exact(); !ok || err != nil {
		return nil, err
	}
	at, _ := w.Position()
	h, err := w.cfg.Writer.Hold(at, ended)
	if err != nil {
		return nil, w.rep.StateErr("hold the disk", err.Error())
	}
	w.waitingSince = time.Time{}
	return h, nil
}

// checkHold reports whether writeback has to wait for a hold, and when to check again. It ends a hold for which clients
// or a control operation have waited too long. The caller holds Writer.Turn.
func (w *Writeback) checkHold() (held bool, due time.Duration) {
	if !w.cfg.Writer.Held() {
		return false, 0
	}
	look := max(w.cfg.HoldPatience/10, time.Millisecond)
	var why error
	switch {
	case w.cfg.LogFull():
		why = errors.New("the log has no space, and old logs can be removed only after writeback")
	case w.forced.Load() > 0:
		why = errors.New("a change of role, a detach or the end of marsd needs the disk")
	case w.idx.Waiters() > 0 && w.cfg.Primary():
		why = errors.New("clients wait until the disk takes their writes")
	default:
		w.waitingSince = time.Time{}
		return true, look
	}
	if w.waitingSince.IsZero() {
		w.waitingSince = time.Now()
	}
	if time.Since(w.waitingSince) < w.cfg.HoldPatience {
		return true, look
	}
	w.cfg.Writer.EndHoldLocked(why)
	return false, 0
}
