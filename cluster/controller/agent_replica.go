package controller

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/controller/poolstore"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

var (
	errNoPool = errors.New("the settings of marsd have no such pool")
	errLost   = errors.New("is missing")
)

// replica is one round of work on the replica of a resource on this node.
type replica struct {
	*agent
	s      *control.Session
	t      *symlinktree.Snapshot
	placed schema.PlacedReplica
	store  *poolstore.Store // nil: the settings have no such pool
}

// reconcile makes or adjusts the disks, and reports the result.
func (r *replica) reconcile(ctx context.Context) (err error) {
	switch decideReplica(r.t, r.s.Res, r.placed, r.store != nil) {
	case leaveAlone:
		return nil
	case reportNoPool:
		err = errNoPool
	case becomeMember:
		err = r.becomeMember(ctx)
	case adjustDisks:
		protectErr := r.s.Apply(rules.PlanMovedProtection(r.t, r.s.Res, r.placed))
		adjustErr := r.adjustDisks(ctx)
		err = errors.Join(protectErr, adjustErr)
	}
	r.publish(ctx, r.placed.Pool, false)
	if ctx.Err() != nil || r.released() {
		return err
	}
	return errors.Join(err, r.report(err))
}

func (r *replica) released() bool { return schema.Release.Of(r.s.Res, r.placed.ID).Exists(r.tree) }

func (r *replica) report(err error) error {
	link := schema.PoolReport.Of(r.s.Res, r.node)
	report := schema.DiskReport{ID: r.placed.ID}
	if !rules.AwaitsJoin(r.t, r.s.Res, r.placed) {
		report.Used, report.Token = true, schema.DiskOrder.Of(r.s.Res).Get(r.t).Token
	}
	if err != nil && !errors.Is(err, errWaiting) {
		report.Problem, report.NoSpace = shorten(err.Error()), errors.Is(err, poolstore.ErrNoSpace)
		report.Lost = errors.Is(err, errLost)
		// A text can differ in each attempt, and each new report causes another attempt.
		if last := link.Read(r.tree); last.V.Problem != "" && r.s.Age(last.Stamp) < retryMax {
			if last.V.ID == report.ID && last.V.Token == report.Token && last.V.Lost == report.Lost {
				return nil
			}
		}
		if !link.Is(r.tree, report) {
			r.log.Warn("cannot provide a pool disk", logkey.Resource, string(r.s.Res), logkey.Err, err)
		}
	}
	return r.put(link.To(report))
}

// makeDisk makes the disk for a volume that the resource has, or begins with.
func (r *replica) makeDisk(ctx context.Context, v volume.Volume) (rules.Disk, error) {
	n := pool.Name{Res: r.s.Res, ID: r.placed.ID, Volume: v.Name}
	if v.Name != volume.First {
		n.Token = strconv.FormatInt(v.Start/rules.PageSize, 36)
	}
	return rules.Disk{Path: r.store.Path(n), Device: string(r.s.Res), Volume: v.Name}, r.store.Make(ctx, n, v.Size)
}

// neededVolumes returns the volumes of the replica at its position, and those that its replay will add. One of these
// has to wait while the replica has another volume of that name.
func (r *replica) neededVolumes() (list []volume.Volume, waiting bool) {
	own := diskstate.Layout(r.t, r.s.Res, r.node)
	for _, v := range schema.Layout.Of(r.s.Res).Get(r.t).Volumes() {
		if r.hasOther(v.Name, v.Start) {
			v, _ = own.Find(v.Name)
			waiting = true
		}
		list = append(list, v)
	}
	return list, waiting
}

// hasOther reports whether the replica, at its position, has the disk of a volume of this name with another start.
func (r *replica) hasOther(name string, start int64) bool {
	old, found := diskstate.Layout(r.t, r.s.Res, r.node).Find(name)
	return found && old.Start != start && diskstate.VolumeDisk(r.t, r.s.Res, r.node, old).Path != ""
}

// adjustDisks gives a member a large enough disk for each volume, and for a volume that has been requested.
func (r *replica) adjustDisks(ctx context.Context) error {
	res := r.s.Res
	order, isNew := pool.NewVolume(r.t, res)
	needed, waiting := r.neededVolumes()
	for _, v := range needed {
		path := diskstate.VolumeDisk(r.t, res, r.node, v).Path
		var err error
		switch n, _ := pool.NameOf(path); {
		case path == "", r.store.Lacks(path) && r.awaitsContent(v):
			err = r.copyVolume(ctx, v, path)
		case r.store.Lacks(path):
			err = fmt.Errorf("the disk %s %w", path, errLost)
		case n.ID == r.placed.ID && order.Start == 0 && order.Volume == v.Name && order.Size > 0:
			err = r.store.Grow(ctx, n, max(order.Size, v.Size))
		case n.ID == r.placed.ID: // the primary may have grown without knowing this replica
			err = r.store.Grow(ctx, n, v.Size)
		}
		if err != nil {
			return err
		}
	}
	if isNew && !r.hasOther(order.Volume, order.Start) {
		if err := r.prepareVolume(ctx, order); err != nil {
			return err
		}
	}
	if waiting {
		return errWaiting
	}
	return nil
}

// awaitsContent reports whether the replica has nothing of a further volume, and marsd has failed to open its disk. A
// failover can bring a volume back whose disk was deleted.
func (r *replica) awaitsContent(v volume.Volume) bool {
	return v.Name != volume.First && rules.CheckGiveDisk(r.t, r.s.Res, r.node, v, rules.Disk{Volume: v.Name}) == nil
}

// copyVolume makes a disk for a volume that this node lacks, to replace the path old. marsd then copies the volume.
func (r *replica) copyVolume(ctx context.Context, v volume.Volume, old string) error {
	if err := rules.CheckGiveDisk(r.t, r.s.Res, r.node, v, rules.Disk{Volume: v.Name}); err != nil {
		return err
	}
	disk, err := r.makeDisk(ctx, v)
	if err != nil || diskstate.VolumeDisk(r.tree, r.s.Res, r.node, v).Path != old {
		return err
	}
	return r.s.Apply([]change.Op{rules.PlanDisk(r.s.Res, r.node, v, disk.Path)})
}

// prepareVolume makes the disk for a new volume, which begins with zeroes on all members.
func (r *replica) prepareVolume(ctx context.Context, order schema.OrderedDisk) error {
	n := pool.Name{Res: r.s.Res, ID: r.placed.ID, Volume: order.Volume, Token: order.Token}
	if schema.Release.Of(n.Res, n.Key()).Read(r.t).Stamp > 0 {
		return errWaiting // the request is being withdrawn
	}
	if err := r.store.Make(ctx, n, order.Size); err != nil {
		return err
	}
	link := schema.VolumeDisk.Of(n.Res, r.node, n.Volume)
	if link.Get(r.t).Path == r.store.Path(n) {
		return nil
	}
	if err := r.catchUp(ctx, schema.DiskOrder.Of(n.Res).Read(r.t).Stamp); err != nil {
		return err
	}
	if now, open := pool.NewVolume(r.tree, n.Res); !open || now != order {
		return errWaiting
	}
	return r.s.Apply([]change.Op{rules.PlanEqualDisk(r.t, n.Res, r.node, n.Volume, r.store.Path(n))})
}
