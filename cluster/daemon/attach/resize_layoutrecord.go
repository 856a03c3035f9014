package attach

import (
	"context"

	"mars/device"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// loggedLayout is a layout record that an engine has written.
type loggedLayout struct {
	eng    *device.Engine
	layout volume.Layout
	at     logfile.Position // after the record
}

// LogLayout writes a layout record with the present layout of this primary.
func (rs *Resizer) LogLayout(ctx context.Context) (func(), error) {
	eng := rs.Engine()
	l := eng.Layout()
	at, err := eng.Mark(ctx, volume.RecordOf(l))
	if err == nil {
		rs.logged.Store(&loggedLayout{eng, l, at})
	}
	return nil, err
}

// atOnePosition calls change, which gives the engine the layout next, at one position of the log.
//
// Earlier writes reach the disk first if a volume is removed, or if the recovery window has to keep them with the old
// layout. A growth waits for a failed disk. A removal does not, because it can remove that disk. A primary writes a
// layout record afterwards; plan.LogLayout repeats that if it fails.
func (rs *Resizer) atOnePosition(ctx context.Context, next volume.Layout, change func() error) error {
	eng := rs.Engine()
	old := eng.Layout()
	if !next.Reads(old) || (snapshot.RecoveryWindowOf(rs.Snapshots).On() && !next.Same(old)) {
		if err := rs.RetryWhileProgress(ctx, eng.Progress, eng.WriteBack); err != nil {
			if next.Reads(old) && eng.Status().DiskErr != nil {
				return err
			}
			rs.Log.Warn("the disks may lack the last writes before the change of the volumes", logkey.Err, err)
		}
	}
	if err := change(); err != nil || eng.Status().Mode != device.Logging || next.Same(old) {
		return err
	}
	if _, err := rs.LogLayout(ctx); err != nil {
		rs.Log.Warn("cannot write the layout record", logkey.Err, err)
	}
	return nil
}
