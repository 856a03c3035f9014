package device

import (
	"context"
	"time"

	"mars/logfile"
)

// SetReplayDelay makes replay leave out records that are younger than d. The repair of a dirty zone does not wait. 0:
// no delay.
func (e *Engine) SetReplayDelay(d time.Duration) { e.replay.SetDelay(d) }

// Follow makes replay open log again, and clears a replay error. log must be the current one; NextLog continues with
// another.
func (e *Engine) Follow(log logfile.Name) error {
	if cur := e.idx.End().Log; cur != log {
		return e.rep.StateErr("follow "+log.String(),
			"the current log is "+cur.String()+"; NextLog goes on to the next one when that is complete")
	}
	e.replay.Restart() // the file may have been replaced
	e.rep.Notify()
	return nil
}

// SetReplay switches replay on or off. On: records of the current log are applied as they become durable. Off: no more
// records are taken, and SetReplay returns when all earlier ones are on the disk and checkpointed, so that the disk is
// exactly the log up to the position. A dirty zone that a crash has left is repaired first. If the log is too short for
// that, SetReplay waits for the missing bytes until ctx ends.
func (e *Engine) SetReplay(ctx context.Context, on bool) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	if mode := e.getMode(); mode != Idle && mode != Replaying {
		return e.rep.StateErr("set replay", "engine is "+mode.String())
	}
	e.replay.SetOn(on)
	if on {
		e.setMode(Replaying)
		return nil
	}
	e.setMode(Idle)
	// Once Turn is free, no goroutine ingests records that it read before the switch.
	e.replay.Turn.Lock()
	//lint:ignore SA2001 the lock is the wait
	e.replay.Turn.Unlock()
	return e.waitWrittenBack(ctx, false)
}

// SetReplayLimit makes replay of one log stop at an offset. It takes no record that ends after it, and for NextLog the
// log ends there, even if more of it has been fetched. Zero: no limit. The repair of a dirty zone ignores the limit.
func (e *Engine) SetReplayLimit(limit logfile.Position) { e.replay.SetLimit(limit) }

// NextLog continues replay in another log, after the current one has been applied to its durable end. The position
// (name, 0) is published when the disk has all of the current one. A log whose lineage does not continue there is
// refused: here if its first record has arrived, else by replay.
func (e *Engine) NextLog(name logfile.Name) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	if mode := e.getMode(); mode != Idle && mode != Replaying {
		return e.rep.StateErr("next log "+name.String(), "engine is "+mode.String())
	}
	return e.replay.NextLog(name)
}
