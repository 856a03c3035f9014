package pitr

import (
	"context"

	"mars/cluster/daemon/snapshots"
	"mars/device"
	"mars/internal/storage/snapshot"
	"mars/logfile"
)

// Only the disk of this node can answer the steps in this file, so they wait while it hangs.

// drain waits until the disk has the log.
func (p *Controller) drain(ctx context.Context, eng *device.Engine) error {
	return snapshots.AwaitDisk(ctx, p.r, eng, func() error { return eng.WriteBack(ctx) })
}

// awaitWriteBack writes the log to the disk for a command, and waits while the disk hangs.
func (p *Controller) awaitWriteBack(ctx context.Context, eng *device.Engine) (at logfile.Position, err error) {
	err = snapshots.AwaitDisk(ctx, p.r, eng, func() (err error) {
		at, err = writeBack(ctx, eng)
		return err
	})
	return at, err
}

// awaitPosition returns the Position for a command, and waits while the disk hangs.
func (p *Controller) awaitPosition(ctx context.Context) (at logfile.Position, err error) {
	err = snapshots.AwaitDisk(ctx, p.r, p.r.Engine(), func() (err error) {
		at, err = p.Position(ctx)
		return err
	})
	return at, err
}

// readPresent fills data from the device.
func (p *Controller) readPresent(ctx context.Context, eng *device.Engine, data []byte, off int64) error {
	return snapshots.AwaitDisk(ctx, p.r, eng, func() error { return eng.ReadAt(data, off) })
}

// readFunc fills data from an offset.
type readFunc func(data []byte, off int64) error

// readerOf returns the function that reads a snapshot of this resource.
func (p *Controller) readerOf(ctx context.Context, snap *snapshot.Snapshot) readFunc {
	return func(data []byte, off int64) error {
		return snapshots.AwaitDisk(ctx, p.r, p.r.Engine(), func() error { return snap.ReadAt(data, off) })
	}
}

// takeSnapshot takes a snapshot of the present content.
func (p *Controller) takeSnapshot(ctx context.Context, eng *device.Engine, spec snapshot.Spec) error {
	return snapshots.AwaitDisk(ctx, p.r, eng, func() error {
		_, err := eng.TakeSnapshot(ctx, spec)
		return err
	})
}
