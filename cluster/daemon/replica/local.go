package replica

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/fencing"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// This part of the package lets each feature of marsd live in a package of its own. It defines how such a part joins the rounds
// of a resource's worker, and holds the state that all parts share.

// Local gives the parts of a worker access to the links, the logs and the engine of their resource on this node. Its
// methods can be called from any goroutine.
type Local struct {
	*Replica
	DiskGracePeriod time.Duration          // see cluster.Config
	DiskDeadline    time.Duration          // see cluster.Config
	DiscardZeroes   func(disk string) bool // see cluster.Config
	// Confirmed reports whether all members have sent their links or are unreachable, and the disk still counts as the
	// replica.
	Confirmed func(*symlinktree.Snapshot) bool
	Closing   atomic.Bool // marsd is stopping
	Fencing   fencing.Enforcer
}

// Space returns an engine in the form in which local and diskless clients use it.
func (r *Local) Space(e *device.Engine) device.Space {
	return r.Fencing.Around(e.Backend())
}

// Transition is a step that waits for the disk or the log, and so runs in the background. Afterwards apply runs in the
// goroutine of the worker, even after an error, and records what the step has changed.
type Transition = func(ctx context.Context) (apply func(), err error)

// Chain returns the logs; nil while they are closed.
func (r *Local) Chain() *logfile.Chain { c, _ := r.Storage(); return c }

// OpenDisk opens a disk with the deadline of this node.
func (r *Local) OpenDisk(path string) (*device.Disk, error) {
	return device.OpenDiskWithin(r.FS, path, r.DiskDeadline)
}

// Path returns the path of a file that this node keeps for the resource.
func (r *Local) Path(row schema.Row2[symlinktree.Resource, string, string]) string {
	return filepath.Join(r.Root, row.Of(r.Res, r.Node).Path)
}

// Delete deletes a link. A failure is logged.
func (r *Local) Delete(path string) {
	if err := r.Tree.Delete(path); err != nil {
		r.Log.Error("cannot delete link", logkey.Path, path, logkey.Err, err)
	}
}

// RetryWhileProgress calls f with DiskGracePeriod as its limit, and again as long as progress has grown in that time. A
// marsd that stops calls it once.
func (r *Local) RetryWhileProgress(ctx context.Context, progress func() int64, f func(context.Context) error) error {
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
