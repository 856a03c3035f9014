package attach

import (
	"errors"
	"fmt"

	"mars/cluster/model/diskstate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// OpenWithoutEngine opens the disk for the pre-resync snapshot while no engine runs; see resync.PreResyncConfig.Open.
func (d *Checker) OpenWithoutEngine(s *symlinktree.Snapshot, in plan.MemberState, l volume.Layout) (disk *device.Disk, replaced bool, err error) {
	if disk, err = d.OpenDisk(in.Disk); err != nil {
		return nil, false, err
	}
	if d.DiscardZeroes(in.Disk) {
		disk.TrustDiscard()
	}
	if present := diskstate.Layout(s, d.Res, d.Node); l.IsPlain() && !present.IsPlain() {
		l = l.Pad(present.Size()) // the samples of later volumes must not be read from the rest of the first disk
	}
	if !l.IsPlain() {
		err = openAllVolumes(d.Replica, s, disk, l)
	}
	replaced = d.ContentReplaced(s, in)
	switch {
	case err != nil:
	case disk.Size() < l.Size():
		err = fmt.Errorf("%s has %d of %d bytes", in.Disk, disk.Size(), l.Size())
	case !replaced && device.OpenFingerprint(d.FS, d.Path(schema.SamplesFile), in.DiskPosition(), in.Pos.End()).Check(disk).Differ > 0:
		err = fmt.Errorf("%s: %w", in.Disk, ErrOtherDisk)
	default:
		err = d.TrackBadBlocks(disk)
	}
	if err != nil {
		return nil, false, errors.Join(err, disk.Close())
	}
	return disk, replaced, nil
}
