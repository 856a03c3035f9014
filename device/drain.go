package device

import (
	"context"
	"fmt"

	"mars/device/internal/disk"
)

// WriteBack returns when everything that was logged or replayed before the call is on the disk, flushed and
// checkpointed. Clients and replay go on meanwhile.
func (e *Engine) WriteBack(ctx context.Context) error { return e.wb.Drain(ctx) }

// Progress grows while writeback makes progress, and is 0 while it fails. So a caller can tell a slow disk from a
// broken one.
func (e *Engine) Progress() int64 { return e.wb.Progress() }

// DiskSize is the present size of the first disk in bytes, or the last known one if it cannot be read.
func (e *Engine) DiskSize() int64 {
	e.disk.TryRefresh()
	return e.disk.FirstSize()
}

// StartWritebackIfIdle begins to write dirty data to the disk, whatever its age, and returns at once. It does nothing
// while records are being added.
func (e *Engine) StartWritebackIfIdle() { e.wb.HurryIfIdle() }

// Batching reports whether a steady trickle of writes is written back in batches, and not after each short pause.
func (e *Engine) Batching() bool { return e.wb.Batching() }

// SuspendBatching stops that for some seconds, and returns at once.
func (e *Engine) SuspendBatching() { e.wb.SuspendBatching() }

// Hold is a freeze of writeback. It keeps the disk at one log position, so that the disk can be copied or snapshotted.
// Clients, replay and the log go on.
type Hold = disk.Freeze

// Hold waits until the disk is exactly at a log position that covers everything acknowledged or replayed before the
// call, and freezes it there until Release. The freeze ends earlier when clients or a control operation (a handover,
// detach, Close) have waited for the disk for HoldTimeout, or when the log has had no space for that long. Then ended
// is called with the reason, before the disk changes. It must not block or call the engine.
func (e *Engine) Hold(ctx context.Context, ended func(error)) (*Hold, error) {
	return e.wb.Freeze(ctx, ended, e.hasPosition("freeze the disk"))
}

// hasPosition returns a function that fails in the modes in which the disk cannot reach a log position.
func (e *Engine) hasPosition(op string) func() error {
	return func() error {
		switch mode := e.getMode(); mode {
		case Draining, Bypassing:
			return ErrDirect
		case Recovering, Closed:
			return e.rep.StateErr(op, "engine is "+mode.String())
		}
		if window := (follower{e}).window(); window != nil && window.Rewinding() != nil {
			return e.rep.StateErr(op, "a rollback is unfinished")
		}
		return nil
	}
}

// waitWrittenBack waits until the disk is exactly at the end of the index. With failFast it returns at the first error of
// writeback.
func (e *Engine) waitWrittenBack(ctx context.Context, failFast bool) error {
	defer e.wb.Force()()
	if err := e.rep.Await(ctx, func() (bool, error) {
		if e.wb.Repaired() {
			return true, nil
		}
		_, err := e.replay.State()
		return err != nil, e.rep.FailureErr()
	}); err != nil {
		return fmt.Errorf("resource %s: repair of the dirty zone, which needs the log up to %d: %w",
			e.cfg.Resource, e.wb.DirtyZoneEnd(), err)
	}
	if err := e.wb.AwaitExact(ctx, failFast); err != nil {
		return err
	}
	if !e.wb.Repaired() {
		_, err := e.replay.State()
		return fmt.Errorf("resource %s: the disk is inconsistent, it has parts of the log up to %d: %w",
			e.cfg.Resource, e.wb.DirtyZoneEnd(), err)
	}
	return nil
}
