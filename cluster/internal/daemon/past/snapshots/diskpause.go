package snapshots

import (
	"errors"

	"mars/device"
)

// DiskPauses reports whether taking or reading a snapshot has failed because the disk hangs, so that it can succeed
// later. eng may be nil.
func DiskPauses(eng *device.Engine, err error) bool {
	if eng == nil || !errors.Is(err, device.ErrDiskFailed) {
		return false
	}
	failure := eng.Status().DiskFailure
	return failure == nil || failure.Kind == device.DiskHanging // nil: it has just returned
}
