package device

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"mars/device/internal/disk"
	"mars/internal/storage/snapshot"
	"mars/logfile"
)

// TakeSnapshot takes a snapshot at a log position that covers everything acknowledged or replayed before the call. It
// waits until writeback has reached such a position; clients and replay go on. The caller checks that the disk is
// consistent. An error that wraps ErrState is temporary; in emergency mode it returns ErrDirect.
func (e *Engine) TakeSnapshot(ctx context.Context, spec snapshot.Spec) (snap *snapshot.Snapshot, err error) {
	if e.cfg.Snapshots == nil {
		return nil, fmt.Errorf("take snapshot %s: %w: the engine of %s has no store", spec.Name, errors.ErrUnsupported, e.cfg.Resource)
	}
	const op = "take a snapshot"
	err = e.wb.AtExactPosition(ctx, e.hasPosition(op), func(at logfile.Position) (err error) {
		if e.diskWriter.Syncing() {
			return e.rep.StateErr(op, "a resync is writing to the disk")
		}
		// A resync, or a marsd that was killed, may have left writes in the page cache.
		if err := errors.Join(e.disk.Truncated(), e.disk.Flush()); err != nil {
			return err
		}
		if snap, err = e.cfg.Snapshots.Take(spec, at, e.Size()); errors.Is(err, snapshot.ErrRepeating) {
			return e.rep.StateErr(op, err.Error())
		}
		follower{e}.limitMemtables()
		return err
	})
	return snap, err
}

// attachSnapshots connects the snapshot store with the disk, which is at a position. It returns the hook that keeps the
// snapshots and then calls next, which may be nil.
func (e *Engine) attachSnapshots(at snapshot.Zone, next disk.Hook) (disk.Hook, error) {
	store := e.cfg.Snapshots
	if store == nil {
		return next, nil
	}
	if err := store.Attach(e.disk.ForSnapshots(&e.readRepairer), at); err != nil {
		return nil, err
	}
	e.cfg.Positions = snapshotCheckpointer{e.cfg.Positions, store}
	return func(why disk.Cause, ranges iter.Seq2[int64, int64]) (err error) {
		switch why {
		case disk.ByWriteback:
			err = store.Save(e.ctx, ranges)
		case disk.ByEmergency:
			err = snapshot.RecoveryWindowOf(store).SaveUnlogged(e.ctx, ranges)
		case disk.ByFullSync:
			err = snapshot.RecoveryWindowOf(store).SaveForSync(e.ctx, ranges)
		case disk.ByGrowth: // no snapshot reaches beyond the end of the device
		}
		if err != nil || next == nil {
			return err
		}
		return next(why, ranges)
	}, nil
}

// detachSnapshots returns when no snapshot reads the disk.
func (e *Engine) detachSnapshots() {
	if e.cfg.Snapshots != nil {
		e.cfg.Snapshots.Detach()
	}
}

// snapshotCheckpointer lets the snapshot store record each position of the disk before it is published.
type snapshotCheckpointer struct {
	PositionStore
	store *snapshot.Store
}

func (j snapshotCheckpointer) Dirty(log logfile.Name, min, end int64) error {
	return j.store.Move(snapshot.Zone{Log: log, Min: min, End: end}, func() error { return j.PositionStore.Dirty(log, min, end) })
}

func (j snapshotCheckpointer) Checkpoint(log logfile.Name, min, end int64) error {
	return j.store.Move(snapshot.Zone{Log: log, Min: min, End: end}, func() error { return j.PositionStore.Checkpoint(log, min, end) })
}
