package device

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/logfile"
)

// Hold keeps the disk at one log position, so that it can be copied or snapshotted. Clients, replay and the log go on;
// only writeback waits.
type Hold struct {
	At logfile.Position // the disk is exactly the log up to here

	e            *Engine
	ended        func(error)
	waitingSince time.Time // since when clients or a control operation have been waiting for writeback; zero: none is
}

// Hold waits until the disk is exactly at a log position that covers everything acknowledged or replayed before the
// call, and keeps it there until Release. The hold ends earlier when clients or a control operation (a handover,
// detach, Close) have waited for the disk for HoldPatience, or when the log has had no space for that long. Then ended
// is called with the reason, before the disk changes. It must not block or call the engine.
func (e *Engine) Hold(ctx context.Context, ended func(error)) (*Hold, error) {
	defer e.wb.force()()
	end := e.idx.End()
	for {
		if err := e.rep.Await(ctx, func() (bool, error) { return e.exactFrom(end) }); err != nil {
			return nil, errors.Join(fmt.Errorf("resource %s: bring the disk to a log position: %w", e.cfg.Resource, err), e.writebackError())
		}
		h, err := e.startHold(end, ended)
		if h != nil || err != nil {
			return h, err
		}
	}
}

// exactFrom reports whether the disk is exactly at a log position, which is not before end.
func (e *Engine) exactFrom(end logfile.Position) (bool, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch e.mode {
	case Draining, Bypassing:
		return false, ErrDirect
	case Recovering, Closed:
		return false, e.rep.StateErr("hold the disk", "engine is "+e.mode.String())
	}
	at := e.applied
	return e.dirtyEnd == at.Offset && (at.Log.Seq > end.Log.Seq || at.Log == end.Log && at.Offset >= end.Offset), nil
}

// startHold returns nil if the disk is not exact any more, because another writeback cycle has begun and failed.
func (e *Engine) startHold(end logfile.Position, ended func(error)) (*Hold, error) {
	e.wb.cycle.Lock()
	defer e.wb.cycle.Unlock()
	if ok, err := e.exactFrom(end); !ok || err != nil {
		return nil, err
	}
	switch {
	case e.wb.hold != nil:
		return nil, e.rep.StateErr("hold the disk", "it is held already")
	case e.fullSyncs.Load() > 0:
		return nil, e.rep.StateErr("hold the disk", "a full sync writes to it")
	}
	at, _ := e.position()
	e.wb.hold = &Hold{At: at, e: e, ended: ended}
	return e.wb.hold, nil
}

// Release lets writeback go on.
func (h *Hold) Release() {
	h.e.wb.cycle.Lock()
	if h.e.wb.hold == h {
		h.e.wb.hold = nil
	}
	h.e.wb.cycle.Unlock()
	h.e.wb.wake()
}

// endHold ends a hold because the disk is about to be written.
func (e *Engine) endHold(why error) {
	e.wb.cycle.Lock()
	defer e.wb.cycle.Unlock()
	e.endHoldLocked(why)
}

// endHoldLocked is endHold with wb.cycle held.
func (e *Engine) endHoldLocked(why error) {
	if h := e.wb.hold; h != nil {
		h.ended(why)
		e.wb.hold = nil
	}
}

// checkHold reports whether writeback has to wait for a hold, and when to check again. It ends a hold for which clients
// or a control operation have waited too long. wb.cycle is held.
func (e *Engine) checkHold() (held bool, due time.Duration) {
	h := e.wb.hold
	if h == nil {
		return false, 0
	}
	look := max(e.cfg.HoldPatience/10, time.Millisecond)
	var why error
	log := e.failed.Load()
	switch mode := e.getMode(); {
	case log != nil && log.err.Full:
		why = errors.New("the log has no space, and old logs can be removed only after writeback")
	case e.wb.forced.Load() > 0:
		why = errors.New("a change of role, a detach or the end of marsd needs the disk")
	case e.idx.Waiters() > 0 && mode != Replaying && mode != Idle:
		why = errors.New("clients wait until the disk takes their writes")
	default:
		h.waitingSince = time.Time{}
		return true, look
	}
	if h.waitingSince.IsZero() {
		h.waitingSince = time.Now()
	}
	if time.Since(h.waitingSince) < e.cfg.HoldPatience {
		return true, look
	}
	e.endHoldLocked(why)
	return false, 0
}
