package replica

import (
	"context"
	"path/filepath"

	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// Transition is a step that waits for the disk or the log, and so runs in the background. Afterwards apply runs in the
// goroutine of the worker, even after an error, and records what the step has changed.
type Transition = func(ctx context.Context) (apply func(), err error)

// Chain returns the logs; nil while they are closed.
func (r *Replica) Chain() *logfile.Chain { c, _ := r.Storage(); return c }

// OpenDisk opens a disk with the deadline of this node.
func (r *Replica) OpenDisk(path string) (*device.Disk, error) {
	return device.OpenDiskWithin(r.FS, path, r.DiskDeadline)
}

// Path returns the path of a file that this node keeps for the resource.
func (r *Replica) Path(row schema.Row2[symlinktree.Resource, string, string]) string {
	return filepath.Join(r.Root, row.Of(r.Res, r.Node).Path)
}

// Delete deletes a link. A failure is logged.
func (r *Replica) Delete(path string) {
	if err := r.Tree.Delete(path); err != nil {
		r.Log.Error("cannot delete link", logkey.Path, path, logkey.Err, err)
	}
}

// RetryWhileProgress calls f with DiskGracePeriod as its limit, and again as long as progress has grown in that time. A
// marsd that stops calls it once.
func (r *Replica) RetryWhileProgress(ctx context.Context, progress func() int64, f func(context.Context) error) error {
	for {
		before := progress()
		patient, cancel := context.WithTimeout(ctx, r.DiskGracePeriod)
		err := f(patient)
		late := patient.Err() != nil
		cancel()
		if err == nil || !late || ctx.Err() != nil || r.Closing.Load() || progress() <= before {
			return err
		}
	}
}
