package cluster

import (
	"errors"
	"fmt"

	"mars/cluster/history"
	"mars/cluster/internal/volumes/growth"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// While marsd does not have a disk open, it can be exchanged, restored from a snapshot or written by other programs.
// Its content then does not belong to the position of this node. So marsd compares samples with device.Evidence before
// it uses a disk. A disk that differs may be in other use. It stays closed: it is not served, not a source of a sync,
// and not overwritten.

// errOtherDisk: the disk does not have the data that this node has written.
var errOtherDisk = errors.New("not the disk that this node has written")

// checkDisk compares a disk that is being attached with the evidence. adopted: it differs, and the administrator has
// decided to use it.
func (w *worker) checkDisk(
	s *symlinktree.Snapshot, in plan.Intent, disk *device.Disk,
) (e *device.Evidence, other *plan.OtherDisk, adopted bool, err error) {
	at := in.DiskPosition()
	e = device.OpenEvidence(w.FS, w.file(schema.SamplesFile), at, in.Pos.End())
	if w.contentReplaced(s, in) {
		return e, nil, false, e.Discard()
	}
	c := e.Check(disk)
	if c.Differ == 0 {
		return e, nil, false, nil
	}
	other = &plan.OtherDisk{Differ: c.Differ, Places: c.Places, At: at}
	if in.Primary == w.Node && in.GiveUp == at.String() {
		w.Log.Warn("going on with another disk", keyPath, in.Disk, "differ", c.Differ, "compared", c.Places)
		return nil, other, true, nil // the evidence stays until other members can see that they have to copy this disk
	}
	return nil, other, false, fmt.Errorf("%s: %w: %d of %d places differ", in.Disk, errOtherDisk, c.Differ, c.Places)
}

// retryDecidedDisk ends the pause before the next attach when the operator has decided about a disk that differs.
func (w *worker) retryDecidedDisk(s *symlinktree.Snapshot) {
	o := w.disk.other
	if o == nil || o.Decided {
		return
	}
	in := plan.ReadIntent(s, w.Res, w.Node)
	if o.Decided = w.contentReplaced(s, in) || in.Primary == w.Node && in.GiveUp == o.At.String(); o.Decided {
		w.step.backoff.OK()
	}
}

// checkClosedDisk compares a disk before an incremental sync. The sync copies only the regions that have changed
// according to the logs, so the rest has to be what this node has written.
func (w *worker) checkClosedDisk(in *plan.Intent) error {
	disk, err := device.OpenDisk(w.FS, in.Disk)
	if err != nil {
		return err
	}
	if s := w.Links(); growth.HasVolumes(s, w.Res, w.Node) {
		if _, err := w.openVolumes(s, disk, growth.Layout(s, w.Res, w.Node)); err != nil {
			return errors.Join(err, disk.Close())
		}
	}
	c := device.OpenEvidence(w.FS, w.file(schema.SamplesFile), in.DiskPosition(), in.Pos.End()).Check(disk)
	if err := disk.Close(); err != nil {
		return err
	}
	if c.Differ > 0 {
		return fmt.Errorf("%s: %w: %d of %d sampled places differ", in.Disk, errOtherDisk, c.Differ, c.Places)
	}
	return nil
}

// contentReplaced reports whether the evidence does not apply to the present content of the disk: the disk will be
// copied or compared as a whole, the resource is new or was in emergency mode, or fake-sync has declared the disk equal
// since.
func (w *worker) contentReplaced(s *symlinktree.Snapshot, in plan.Intent) bool {
	if in.Synced == 0 {
		return true
	}
	if before, ok := history.Read(s, w.Res).Link(w.Node, in.Pos.Seq-1); ok && before.IsHole() && in.Pos.End() == 0 {
		return true
	}
	faked := schema.Faked.Of(w.Res, w.Node).Read(s)
	if !faked.V.All {
		return false
	}
	st, err := w.FS.Lstat(w.file(schema.SamplesFile))
	return err != nil || st.ModTime().Before(faked.Stamp.Time())
}

// finishAdoption removes the evidence of the former disk. It is called when other members know that they have to copy
// the present one.
func (w *worker) finishAdoption() error {
	if !w.disk.adopted.Load() {
		return nil
	}
	if err := device.OpenEvidence(w.FS, w.file(schema.SamplesFile), logfile.Position{}, 0).Discard(); err != nil {
		return err
	}
	w.disk.adopted.Store(false)
	return nil
}
