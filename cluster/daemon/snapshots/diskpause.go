package snapshots

import (
	"context"
	"errors"
	"time"

	"mars/cluster/daemon/replica"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
)

// diskPoll is the time between two attempts of a step that waits for a hanging disk.
const diskPoll = 500 * time.Millisecond

// DiskPauses reports whether a step has failed because the disk hangs, so that it can succeed later. eng may be nil.
func DiskPauses(eng *device.Engine, err error) bool {
	if eng == nil || !errors.Is(err, device.ErrDiskFailed) {
		return false
	}
	failure := eng.Status().DiskFailure
	return failure == nil || failure.Kind == device.DiskHanging // nil: it has just returned
}

// AwaitDisk repeats a step for as long as it fails because the disk of eng hangs, and returns its last result. It stops
// waiting when ctx ends, the replica closes that disk, or the node loses its designation as the primary.
func AwaitDisk(ctx context.Context, r *replica.Replica, eng *device.Engine, step func() error) error {
	primary := schema.Primary.Of(r.Res)
	wasDesignated := primary.Is(r.Tree, r.Node)
	for {
		err := step()
		if !DiskPauses(eng, err) {
			return err
		}
		if cause := wait.Sleep(ctx, diskPoll); cause != nil {
			return errors.Join(cause, err)
		}
		roleEnds := wasDesignated && !primary.Is(r.Tree, r.Node)
		if roleEnds || r.Engine() != eng {
			return err
		}
	}
}
