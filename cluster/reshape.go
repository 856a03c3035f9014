package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/cluster/internal/volumes/growth"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/logfile"
	"mars/symlinktree"
)

// reshape returns the transition that gives the engine another layout. A failure delays only the next one.
func (w *worker) reshape(a plan.Reshape) transition {
	next, err := volume.Parse(a.Layout)
	closeRemoved := w.device.CloseRemoved(next)
	return func(ctx context.Context) (func(), error) {
		var problems map[string]string
		if err == nil {
			err = closeRemoved()
		}
		if err == nil {
			err = w.atOnePosition(ctx, next, func() (err error) {
				problems, err = w.changeLayout(next, a)
				return err
			})
		}
		return func() {
			if err != nil {
				w.resizeRetry.Fail(err.Error(), w.Wake)
				w.Log.Error("cannot change the volumes", keyErr, err)
				return
			}
			w.resizeRetry.OK()
			w.noteVolumeProblems(problems)
			w.device.Resize()
			w.Log.Info("volumes changed", "layout", a.Layout)
		}, nil
	}
}

// changeLayout opens the disks that the engine lacks. Then it makes the links of the replica durable, and only then the
// engine uses the layout.
func (w *worker) changeLayout(next volume.Layout, a plan.Reshape) (problems map[string]string, err error) {
	s, eng := w.Links(), w.Engine()
	eng.DiskSize() // reads the sizes again
	old, have := device.LayoutOf(eng), device.DiskSizes(eng)
	var closed []volume.Volume
	for _, v := range next.Volumes() {
		was, _ := old.Find(v.Name)
		switch size, open := have[v.Name]; {
		case !open || was.Start != v.Start:
			closed = append(closed, v)
		case size < v.Size:
			return nil, fmt.Errorf("resize %s to %d: disk %s has %d bytes: %w; grow it first",
				volume.DeviceName(w.Res, v.Name), v.Size, growth.Disk(s, w.Res, w.Node, v).Path, size, device.ErrTooSmall)
		}
	}
	var needed int64
	if a.Leads {
		needed = next.Size()
	}
	disks, err := w.openVolumeDisks(s, closed, needed)
	if err != nil {
		return nil, err
	}
	s = w.dropFinishedSource(old)
	synced := w.syncedAfter(s, old, next, closed, disks)
	if a.Leads && slices.ContainsFunc(closed, func(v volume.Volume) bool { return v.End > synced }) {
		err = errors.New("the disk of a new volume is not declared to have its content")
	}
	if err == nil {
		err = w.recordReshape(next, synced, a)
	}
	if err == nil {
		w.announceGrowth(w.Links(), next.Size())
		err = w.keeper.Reshape(next, func() error { return device.Reshape(eng, next, disks.open) })
	}
	if err != nil {
		return nil, errors.Join(err, disks.close(), w.undoUnfinishedOrder())
	}
	return disks.problems, nil
}

// dropFinishedSource deletes the source of a sync that a crash has interrupted after its last step: with a longer layout
// the link would make that sync unfinished again. It returns the links.
func (w *worker) dropFinishedSource(l volume.Layout) *symlinktree.Snapshot {
	s, source := w.Links(), schema.SyncSource.Of(w.Res, w.Node)
	if source.Exists(s) && schema.SyncStatus.Of(w.Res, w.Node).Get(s) >= l.Size() {
		if err := w.Tree.Delete(source.Path); err != nil {
			w.Log.Error("cannot delete link", keyPath, source.Path, keyErr, err)
		}
	}
	return w.Links()
}

// syncedAfter returns the sync progress with the next layout. It ends before the first volume that had no open disk,
// unless that is new and its disk has the content with which it begins. A consistent replica need not copy holes.
func (w *worker) syncedAfter(s *symlinktree.Snapshot, old, next volume.Layout, closed []volume.Volume, disks volumeDisks) int64 {
	synced := schema.SyncStatus.Of(w.Res, w.Node).Get(s)
	if len(closed) > 0 {
		synced = min(synced, closed[0].Start)
	}
	if !old.Whole(synced) || synced == 0 || growth.SyncUnfinished(s, w.Res, w.Node) {
		return synced
	}
	for p := range next.Pieces(synced, next.Size()) {
		v, _ := next.Find(p.Volume)
		equal := v.Start == p.Addr && p.Addr >= old.Size() && disks.open[v.Name] != nil && growth.Disk(s, w.Res, w.Node, v).Equal
		if !p.Hole && !equal {
			break
		}
		synced += p.Len
	}
	return synced
}

// recordReshape makes the links of the replica durable for the next layout, in an order that a crash can interrupt: the
// progress of the sync never covers a volume that the recorded layout has and the disks lack.
func (w *worker) recordReshape(next volume.Layout, synced int64, a plan.Reshape) error {
	s, cursor := w.Links(), schema.SyncStatus.Of(w.Res, w.Node)
	if in := plan.ReadIntent(s, w.Res, w.Node); !a.Awaited.IsZero() && (!in.SyncPosOK || in.SyncPos.Seq < a.Awaited.Seq) {
		end := symlinktree.Replay{Seq: a.Awaited.Seq, Origin: a.Awaited.Host}
		if err := errors.Join(w.Tree.SetDurable(schema.ConsistentSize.Of(w.Res, w.Node).To(0)),
			w.Tree.SetDurable(schema.SyncPos.Of(w.Res, w.Node).To(end))); err != nil {
			return err
		}
	}
	if was := cursor.Read(s); was.V != synced {
		path, text := cursor.To(synced)
		if err := errors.Join(w.Tree.SetAt(path, text, was.Stamp+1), w.Sync()); err != nil { // as in markZeroed
			return err
		}
	}
	if err := w.recordLayout(next); err != nil {
		return err
	}
	if a.Leads && growth.SyncUnfinished(s, w.Res, w.Node) {
		return w.endSyncOfRemoved(next)
	}
	return nil
}

// undoUnfinishedOrder lowers the sync progress that an interrupted add-volume has raised beyond the recorded layout.
// Otherwise it would cover whatever gets these addresses later.
func (w *worker) undoUnfinishedOrder() error {
	s, cursor := w.Links(), schema.SyncStatus.Of(w.Res, w.Node)
	size := growth.ReplicaSize(s, w.Res, w.Node)
	ordered := schema.WantedLayout.Of(w.Res, w.Node).Read(s).Stamp > schema.ReplicaSize.Of(w.Res, w.Node).Read(s).Stamp
	if !ordered || size == 0 || cursor.Get(s) <= size {
		return nil
	}
	return w.Tree.SetDurable(cursor.To(size))
}

// endSyncOfRemoved ends the unfinished sync of volumes that have become holes.
func (w *worker) endSyncOfRemoved(l volume.Layout) error {
	if err := errors.Join(w.sync.ForgetMap(), w.Tree.SetDurable(schema.SyncStatus.Of(w.Res, w.Node).To(l.Size()))); err != nil {
		return err
	}
	return errors.Join(w.Tree.Delete(schema.SyncPos.Of(w.Res, w.Node).Path),
		w.Tree.Delete(schema.SyncSource.Of(w.Res, w.Node).Path), w.Sync())
}

// publishLayout makes the layout of this primary that of the resource. If a volume is removed by that, the log next begins
// first: replicas keep the volume until they have reached that log.
func (w *worker) publishLayout(next logfile.Name) error {
	s, own := w.Links(), device.LayoutOf(w.Engine())
	dated := own.Dated(schema.Layout.Of(w.Res).Get(s), next, func(addr, length int64) bool {
		return slices.ContainsFunc(symlinktree.Members(s, w.Res), func(m string) bool {
			return growth.Layout(s, w.Res, m).HasVolumeIn(addr, length)
		})
	})
	if slices.ContainsFunc(dated, func(s volume.Segment) bool { return s.Removed == next }) {
		if err := w.rotate(next); err != nil {
			return err
		}
	}
	w.Log.Info("the volumes of the resource change", "layout", dated.String())
	return w.Tree.SetDurable(schema.Layout.Of(w.Res).To(dated))
}

// prepareLayout tells the engine which volumes grow until the resource has this size. It reports whether the engine can
// zero their disks.
func (w *worker) prepareLayout(s *symlinktree.Snapshot, eng *device.Engine, size int64) bool {
	own, goal := device.LayoutOf(eng), schema.Layout.Of(w.Res).Get(s)
	if order := schema.GrowToLayout.Of(w.Res).Get(s); goal.Size() < size && goal.LeadsTo(order) {
		goal = order
	} else if goal.Size() >= size { // the growth is announced, and other changes can follow it
		goal = own.Keep(own.Size(), goal).Cut(size)
	}
	w.disk.prepared = nil
	next := own.Keep(own.Size(), goal)
	if goal.Size() != size || !next.Reads(goal) || !device.PrepareLayout(eng, next) {
		return false
	}
	w.disk.prepared = goal
	return true
}
