package attach

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/diskstate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// Reshape returns the transition that gives the engine another layout. A failure delays only the next one.
func (rs *Resizer) Reshape(a plan.Reshape) replica.Transition {
	next, err := volume.Parse(a.Layout)
	closeRemoved := rs.Devices.CloseRemoved(next)
	return func(ctx context.Context) (func(), error) {
		var problems map[string]string
		if err == nil {
			err = closeRemoved()
		}
		if err == nil {
			err = rs.atOnePosition(ctx, next, func() (err error) {
				problems, err = rs.changeLayout(next, a)
				return err
			})
		}
		return func() {
			if err != nil {
				rs.Retry.Fail(err.Error(), rs.Wake)
				rs.Log.Error("cannot change the volumes", logkey.Err, err)
				return
			}
			rs.Retry.OK()
			rs.NoteProblems(problems)
			rs.Devices.Resize()
			rs.Log.Info("volumes changed", "layout", a.Layout)
		}, nil
	}
}

// changeLayout opens the disks that the engine lacks. Then it makes the links of the replica durable, and only then the
// engine uses the layout.
func (rs *Resizer) changeLayout(next volume.Layout, a plan.Reshape) (problems map[string]string, err error) {
	s, eng := rs.Links(), rs.Engine()
	eng.DiskSize() // reads the sizes again
	old, have := eng.Layout(), eng.DiskSizes()
	var closed []volume.Volume
	for _, v := range next.Volumes() {
		was, _ := old.Find(v.Name)
		switch size, open := have[v.Name]; {
		case !open || was.Start != v.Start:
			closed = append(closed, v)
		case size < v.Size:
			return nil, fmt.Errorf("resize %s to %d: disk %s has %d bytes: %w; grow it first",
				volume.DeviceName(rs.Res, v.Name), v.Size, diskstate.VolumeDisk(s, rs.Res, rs.Node, v).Path, size, device.ErrTooSmall)
		}
	}
	var needed int64
	if a.Leads {
		needed = next.Size()
	}
	disks, err := openVolumeDisks(rs.Replica, s, closed, needed)
	if err != nil {
		return nil, err
	}
	s = rs.dropFinishedSource(old)
	synced := rs.syncedAfter(s, old, next, closed, disks)
	if a.Leads && slices.ContainsFunc(closed, func(v volume.Volume) bool { return v.End > synced }) {
		err = errors.New("the disk of a new volume is not declared to have its content")
	}
	if err == nil {
		err = rs.recordReshape(next, synced, a)
	}
	if err == nil {
		rs.AnnounceGrowth(rs.Links(), next.Size())
		err = rs.Keeper.Reshape(next, func() error { return eng.Reshape(next, disks.open) })
	}
	if err != nil {
		return nil, errors.Join(err, disks.close(), rs.UndoUnfinishedOrder())
	}
	return disks.problems, nil
}

// dropFinishedSource deletes the source of a resync that a crash has interrupted after its last step: with a longer
// layout the link would make that resync unfinished again. It returns the links.
func (rs *Resizer) dropFinishedSource(l volume.Layout) *symlinktree.Snapshot {
	s, source := rs.Links(), schema.SyncSource.Of(rs.Res, rs.Node)
	if source.Exists(s) && schema.SyncStatus.Of(rs.Res, rs.Node).Get(s) >= l.Size() {
		rs.Delete(source.Path)
	}
	return rs.Links()
}

// syncedAfter returns the resync progress with the next layout. It ends before the first volume that had no open disk,
// unless that is new and its disk has the content with which it begins. A consistent replica need not copy holes.
func (rs *Resizer) syncedAfter(s *symlinktree.Snapshot, old, next volume.Layout, closed []volume.Volume, disks volumeDisks) int64 {
	synced := schema.SyncStatus.Of(rs.Res, rs.Node).Get(s)
	if len(closed) > 0 {
		synced = min(synced, closed[0].Start)
	}
	if !old.Whole(synced) || synced == 0 || diskstate.SyncUnfinished(s, rs.Res, rs.Node) {
		return synced
	}
	for p := range next.Pieces(synced, next.Size()) {
		v, _ := next.Find(p.Volume)
		equal := v.Start == p.Addr && p.Addr >= old.Size() && disks.open[v.Name] != nil && diskstate.VolumeDisk(s, rs.Res, rs.Node, v).Equal
		if !p.Hole && !equal {
			break
		}
		synced += p.Len
	}
	return synced
}

// recordReshape makes the links of the replica durable for the next layout, in an order that a crash can interrupt: the
// progress of the resync never covers a volume that the recorded layout has and the disks lack.
func (rs *Resizer) recordReshape(next volume.Layout, synced int64, a plan.Reshape) error {
	s, cursor := rs.Links(), schema.SyncStatus.Of(rs.Res, rs.Node)
	if in := plan.ReadMemberState(s, rs.Res, rs.Node); !a.Awaited.IsZero() && (!in.SyncPosOK || in.SyncPos.Seq < a.Awaited.Seq) {
		end := symlinktree.Replay{Seq: a.Awaited.Seq, Origin: a.Awaited.Host}
		if err := errors.Join(rs.Tree.SetDurable(schema.ConsistentSize.Of(rs.Res, rs.Node).To(0)),
			rs.Tree.SetDurable(schema.SyncPos.Of(rs.Res, rs.Node).To(end))); err != nil {
			return err
		}
	}
	if was := cursor.Read(s); was.V != synced {
		path, text := cursor.To(synced)
		if err := errors.Join(rs.Tree.SetAt(path, text, was.Stamp+1), rs.Sync()); err != nil { // as in MarkZeroed
			return err
		}
	}
	if err := rs.RecordLayout(next); err != nil {
		return err
	}
	if a.Leads && diskstate.SyncUnfinished(s, rs.Res, rs.Node) {
		return rs.endSyncOfRemoved(next)
	}
	return nil
}

// UndoUnfinishedOrder lowers the resync progress that an interrupted add-volume has raised beyond the recorded layout.
// Otherwise it would cover whatever gets these addresses later.
func (rs *Resizer) UndoUnfinishedOrder() error {
	s, cursor := rs.Links(), schema.SyncStatus.Of(rs.Res, rs.Node)
	size := diskstate.ReplicaSize(s, rs.Res, rs.Node)
	ordered := schema.WantedLayout.Of(rs.Res, rs.Node).Read(s).Stamp > schema.ReplicaSize.Of(rs.Res, rs.Node).Read(s).Stamp
	if !ordered || size == 0 || cursor.Get(s) <= size {
		return nil
	}
	return rs.Tree.SetDurable(cursor.To(size))
}

// endSyncOfRemoved ends the unfinished resync of volumes that have become holes.
func (rs *Resizer) endSyncOfRemoved(l volume.Layout) error {
	if err := errors.Join(rs.Syncer.ForgetMap(), rs.Tree.SetDurable(schema.SyncStatus.Of(rs.Res, rs.Node).To(l.Size()))); err != nil {
		return err
	}
	return errors.Join(rs.Tree.Delete(schema.SyncPos.Of(rs.Res, rs.Node).Path),
		rs.Tree.Delete(schema.SyncSource.Of(rs.Res, rs.Node).Path), rs.Sync())
}

// PublishLayout makes the layout of this primary that of the resource. If a volume is removed by that, the log next begins
// first: replicas keep the volume until they have reached that log.
func (rs *Resizer) PublishLayout(next logfile.Name, rotate func(logfile.Name) error) error {
	s, own := rs.Links(), rs.Engine().Layout()
	dated := own.Dated(schema.Layout.Of(rs.Res).Get(s), next, func(addr, length int64) bool {
		return slices.ContainsFunc(symlinktree.Members(s, rs.Res), func(m string) bool {
			return diskstate.Layout(s, rs.Res, m).HasVolumeIn(addr, length)
		})
	})
	if slices.ContainsFunc(dated, func(s volume.Segment) bool { return s.Removed == next }) {
		if err := rotate(next); err != nil {
			return err
		}
	}
	rs.Log.Info("the volumes of the resource change", "layout", dated.String())
	return rs.Tree.SetDurable(schema.Layout.Of(rs.Res).To(dated))
}

// prepareLayout tells the engine which volumes grow until the resource has this size. It reports whether the engine can
// zero their disks.
func (rs *Resizer) prepareLayout(s *symlinktree.Snapshot, eng *device.Engine, size int64) bool {
	own, goal := eng.Layout(), schema.Layout.Of(rs.Res).Get(s)
	if order := schema.GrowToLayout.Of(rs.Res).Get(s); goal.Size() < size && goal.LeadsTo(order) {
		goal = order
	} else if goal.Size() >= size { // the growth is announced, and other changes can follow it
		goal = own.Keep(own.Size(), goal).Cut(size)
	}
	rs.prepared = nil
	next := own.Keep(own.Size(), goal)
	if goal.Size() != size || !next.Reads(goal) || !eng.PrepareLayout(next) {
		return false
	}
	rs.prepared = goal
	return true
}
