package device

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"mars/device/internal/replay"
	"mars/device/internal/report"
	"mars/logfile"
)

// DamageError: a log of this node has a defect, and records after it may have been acknowledged. Nothing has been
// changed. Recovery with force ends the log at At.
type DamageError = replay.DamageError

// Recover prepares the engine of a designated primary for reads and StartLogging. It indexes the records from the
// replay position to the end of this node's own logs, and writes nothing to the disk. It syncs each log before it uses
// its records. It cuts a torn tail off and returns the length of that. If the torn part was known to be durable, or a
// record before the end is damaged and no replica has an intact copy, it returns a *DamageError; with force it ends the
// log there instead.
//
// After an error Recover can be called again. Another call after a successful one changes nothing.
func (e *Engine) Recover(ctx context.Context, force bool) (end logfile.Position, torn int64, err error) {
	return e.RecoverKnown(ctx, nil, force)
}

// RecoverKnown recovers like Recover, and also checks the lengths of this node's logs. known has the logs in order,
// each with the length that was published or that a peer has. A log that is damaged or ends before that length is a
// DamageError. After that length, everything unreadable in the last log is a torn tail of unsynced blocks. Logs that
// are not in known follow each other by number.
func (e *Engine) RecoverKnown(ctx context.Context, known []logfile.Position, force bool) (end logfile.Position, torn int64, err error) {
	if force {
		return e.recoverLogs(ctx, known, replay.CutDamage)
	}
	return e.recoverLogs(ctx, known, replay.CutTornTail)
}

// ScanLogs is RecoverKnown for a caller that can still learn of longer lengths, with which a torn tail would be damage.
// It leaves such a tail in the file, and returns isTorn. It also does that before a log that is later than all in known,
// and has no lineage record. Then RecoverKnown has to follow, and continues at that place.
func (e *Engine) ScanLogs(ctx context.Context, known []logfile.Position) (isTorn bool, err error) {
	_, _, err = e.recoverLogs(ctx, known, replay.CutNothing)
	if errors.Is(err, replay.ErrTornTail) {
		return true, nil
	}
	return false, err
}

func (e *Engine) recoverLogs(ctx context.Context, known []logfile.Position, cut replay.Cut) (end logfile.Position, torn int64, err error) {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	if mode := e.getMode(); mode != Idle && mode != Replaying {
		return end, 0, e.rep.StateErr("recover", "engine is "+mode.String())
	}
	e.replay.SetOn(false)
	e.setMode(Recovering)
	defer e.setMode(Idle)
	torn, err = e.replay.Recover(ctx, known, cut)
	e.damaged = err
	e.confirm.Begin(e.idx.End())
	if err != nil {
		err = fmt.Errorf("recover resource %s: %w", e.cfg.Resource, err)
	}
	return e.idx.End(), torn, err
}

// StartLogging opens the next log of this node; from then on Submit works. Before it, the current log must have been
// applied to its end, by replay or Recover. After a failure of the log, StartLogging continues in a new one, and logs
// acknowledged records again that are not durable. After StartBypass it ends emergency mode.
func (e *Engine) StartLogging(name logfile.Name) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	op := "start logging to " + name.String()
	mode := e.getMode()
	switch mode {
	case Idle, LogFailed, Draining, Bypassing:
	default:
		return e.rep.StateErr(op, "engine is "+mode.String())
	}
	if err := e.logging.MayWrite(name); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	switch mode {
	case LogFailed:
		return e.logging.Restart(op, name)
	case Bypassing:
		return e.bypass.Resume(op, name)
	}
	if on, _ := e.replay.State(); on || !e.wb.Repaired() {
		return e.rep.StateErr(op, "replay is on, or the dirty zone is not repaired")
	}
	if e.damaged != nil {
		return e.rep.StateErr(op, "recovery has failed: "+e.damaged.Error())
	}
	return e.logging.Start(op, name)
}

// Rotate continues in another log. The old one is durable and complete before the first write in the new one is
// acknowledged. If there are too many memtables, because writeback is far behind, Rotate waits for RotateTimeout and
// then fails. Meanwhile clients write to the old log.
func (e *Engine) Rotate(name logfile.Name) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	op := "rotate to " + name.String()
	if mode := e.getMode(); mode != Logging {
		return e.rep.StateErr(op, "engine is "+mode.String())
	}
	return e.logging.Rotate(op, name)
}

// StopLogging demotes the engine: it refuses further writes, writes everything back and publishes the exact position.
// If ctx ends first, writeback goes on in the background, and another call waits for it again. If the disk has failed,
// the log is closed and complete nevertheless, and the error wraps ErrDiskFailed.
func (e *Engine) StopLogging(ctx context.Context) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	switch mode := e.getMode(); mode {
	case Logging, LogFailed, Draining, Bypassing:
		if err := e.stopWriting(); err != nil {
			return err
		}
	case Idle:
	default:
		return e.rep.StateErr("stop logging", "engine is "+mode.String())
	}
	return e.waitWrittenBack(ctx, false)
}

// stopWriting refuses further writes, and closes the log or flushes the writes of emergency mode.
func (e *Engine) stopWriting() error {
	refuse := fmt.Errorf("resource %s: not primary any more: %w", e.cfg.Resource, syscall.ESHUTDOWN)
	stop := e.logging.Stop
	if e.getMode() == Bypassing {
		stop = e.bypass.Stop
	}
	if err := stop(refuse); err != nil {
		return err
	}
	e.setMode(Idle)
	return nil
}

// ErrDirect: in emergency mode the content of the device has no log position.
var ErrDirect = report.ErrDirect

// StartBypass starts emergency mode. It writes back everything that is logged; meanwhile clients go on as long as the
// log takes their writes, and then wait. announce must publish durably that log name follows a gap. Then the position
// moves to the start of name, which must not exist or be empty, and requests go to the disk.
//
// If a step fails, writers wait (EngineConfig.BypassTimeout), and the caller may call StartBypass again, or
// StartLogging for another log. StartLogging(name) ends emergency mode.
func (e *Engine) StartBypass(ctx context.Context, name logfile.Name, announce func() error) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	op := "start emergency mode"
	mode := e.getMode()
	switch mode {
	case Bypassing:
		return nil
	case Logging, LogFailed, Draining:
	default:
		return e.rep.StateErr(op, "engine is "+mode.String())
	}
	if err := e.logging.MayWrite(name); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := e.rep.FailureErr(); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if mode == Logging {
		if err := e.logging.ShrinkBacklog(ctx); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	if e.getMode() != Draining {
		if err := e.logging.Suspend(); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
		e.setMode(Draining)
	}
	if err := e.waitWrittenBack(ctx, false); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := announce(); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := e.bypass.Start(name, func() error { return e.waitWrittenBack(ctx, false) }); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	e.setMode(Bypassing)
	return nil
}
