package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// onPrimary runs a command about the volumes of a placed resource on behalf of its primary, with the latest links.
func onPrimary(ctx context.Context, s *control.Session, name string,
	run func(*control.Session, rules.LayoutInput) error) error {
	return s.Alone(ctx, func() error {
		silent, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges)
		if err != nil {
			return err
		}
		primary := schema.Primary.Of(s.Res).Get(s.Tree)
		if !schema.Disk.Of(s.Res, primary).Exists(s.Tree) || slices.Contains(silent, primary) {
			return refusal.New(fmt.Sprintf("on a member: marsadm failover %s", s.Res), "it has no primary that answers")
		}
		s := s.On(primary)
		if err := awaitOwnRole(ctx, s); err != nil {
			return err
		}
		awaitSameVolumes(ctx, s, silent)
		return run(s, rules.LayoutInput{Res: s.Res, Host: primary, Name: name, Silent: silent, Force: s.Force})
	})
}

// awaitBriefly waits briefly until missing returns "" for the hosts of the running replicas. The rules refuse the
// command if that is not enough.
func awaitBriefly(ctx context.Context, s *control.Session, what string, silent []string, missing func(host string) string) {
	ctx, cancel := s.Within(ctx, roleTimeout)
	defer cancel()
	err := awaitReplicas(ctx, s, what, pool.AwaitedReplicas(s.Tree, s.Res), func(r schema.PlacedReplica) string {
		if slices.Contains(silent, r.Host) || !schema.IsAttached.Of(s.Res, r.Host).Get(s.Tree) {
			return ""
		}
		return missing(r.Host)
	})
	if err != nil {
		s.Detail("%v", err)
	}
}

// awaitSameVolumes lets the replicas follow the previous change of the volumes.
func awaitSameVolumes(ctx context.Context, s *control.Session, silent []string) {
	awaitBriefly(ctx, s, "all replicas have all volumes", silent, func(host string) string {
		for _, v := range schema.Layout.Of(s.Res).Get(s.Tree).Volumes() {
			if rules.DiskSizeOf(s.Tree, s.Res, host, v.Name) == 0 {
				return host + " has not opened all disks"
			}
		}
		return rules.MissingSize(s.Tree, s.Res, host)
	})
}

// awaitCopiedVolumes lets the replicas finish a short full resync, such as that of a volume that has just been added. A
// resource with several volumes cannot be resized before.
func awaitCopiedVolumes(ctx context.Context, s *control.Session, silent []string) {
	if schema.Layout.Of(s.Res).Get(s.Tree).IsPlain() {
		return
	}
	awaitBriefly(ctx, s, "all replicas have copied all volumes", silent, func(host string) string {
		if rules.NeedsCopy(s.Tree, s.Res, host) {
			return host + " has not finished its full resync"
		}
		return ""
	})
}

// orderDisks requests disks from all replicas in pools, and waits for them. It withdraws the request if one fails.
func orderDisks(ctx context.Context, s *control.Session, order schema.OrderedDisk) error {
	if err := s.Apply([]change.Op{change.Set(schema.DiskOrder.Of(s.Res).To(order))}); err != nil {
		return err
	}
	err := awaitDisks(ctx, s, pool.AwaitedReplicas(s.Tree, s.Res), order.Token)
	if failed := (*diskError)(nil); errors.As(err, &failed) {
		if undoErr := s.Undoing().Apply(rules.PlanWithdrawOrder(s.Tree, s.Res)); undoErr != nil {
			return undoErr
		}
		return err
	}
	return withHint(err, "repeat the command")
}

// ResizePooled enlarges the pool disks of a volume, if it has some, and then the volume.
func ResizePooled(ctx context.Context, s *control.Session, name string, size int64, keepContent bool) error {
	if err := rules.CheckSize(size); err != nil {
		return err
	}
	if !schema.Placed.Of(s.Res).Exists(s.Tree) {
		return resize(ctx, s, name, size, keepContent)
	}
	if keepContent {
		return refusal.New("leave --keep-content out", "the new part of a pool disk has no content to keep")
	}
	return onPrimary(ctx, s, name, func(s *control.Session, in rules.LayoutInput) error {
		v, err := rules.FindVolume(s.Tree, s.Res, name)
		if err != nil {
			return err
		}
		if err := rules.CheckNoNewVolume(s.Tree, s.Res); err != nil {
			return err
		}
		if size > v.Size {
			awaitCopiedVolumes(ctx, s, in.Silent)
			_, err := rules.CheckResize(s.Tree, s.Res, s.Host, name, v.Size)
			err = cmp.Or(rules.CheckRoom(s.Tree, s.Res, in.Silent, name, size), err,
				rules.CheckOtherDisks(s.Tree, s.Res, v, size),
				rules.CheckLayoutText(schema.Layout.Of(s.Res).Get(s.Tree).Grow(name, size)))
			if err == nil {
				err = orderDisks(ctx, s, schema.OrderedDisk{Token: pool.NewID(), Volume: name, Size: size})
			}
			if err != nil || s.DryRun {
				return err
			}
			if err := awaitDiskSizes(ctx, s, name, size); err != nil {
				return err
			}
		}
		if err := resize(ctx, s, name, size, false); err != nil {
			return err
		}
		return s.Apply(rules.PlanWithdrawOrder(s.Tree, s.Res))
	})
}

// awaitDiskSizes waits until the members with open disks have published their new size.
func awaitDiskSizes(ctx context.Context, s *control.Session, name string, size int64) error {
	if err := s.Trigger(control.ExchangeChanges); err != nil {
		return err
	}
	return awaitReplicas(ctx, s, "the disks have grown", pool.AwaitedReplicas(s.Tree, s.Res), func(r schema.PlacedReplica) string {
		if schema.IsAttached.Of(s.Res, r.Host).Get(s.Tree) && rules.DiskSizeOf(s.Tree, s.Res, r.Host, name) < size {
			return r.Host + " has not published the size of its disk"
		}
		return ""
	})
}

// NewVolume describes a further volume in pools.
type NewVolume struct {
	Name   string
	Size   int64
	Format bool // it is created with the request for a file system
}

// AddPoolVolume adds a volume of zeroes, with a new disk for each replica in a pool.
func AddPoolVolume(ctx context.Context, s *control.Session, wanted NewVolume) error {
	if err := cmp.Or(rules.CheckVolumeName(wanted.Name), rules.CheckSize(wanted.Size)); err != nil {
		return err
	}
	name, size := wanted.Name, wanted.Size
	hint := fmt.Sprintf("name a disk: marsadm add-volume %s %s DISK", s.Res, name)
	return onPrimary(ctx, s, name, func(s *control.Session, in rules.LayoutInput) error {
		if !pool.IsMember(s.Tree, s.Res, s.Host) {
			return refusal.New(hint, "the replica of its primary is in no pool")
		}
		next := schema.Layout.Of(s.Res).Get(s.Tree)
		switch v, exists := next.Find(name); {
		case exists && v.Size != size:
			return refusal.Exists.New(rules.SizeHint(volume.DeviceName(s.Res, name), v.Size, size),
				"volume %s exists already with %d bytes", name, v.Size)
		case !exists:
			var err error
			if next, err = preparePoolVolume(ctx, s, in, size); err != nil {
				return err
			}
			if err := s.Apply(planVolumeService(s, wanted)); err != nil {
				return err
			}
			if err := orderLayout(ctx, s, next); err != nil {
				return err
			}
		}
		if order := schema.DiskOrder.Of(s.Res); order.Get(s.Tree).Volume == name && !s.NoWait {
			doneOrderErr := deleteDoneOrder(s)
			diskOrderErr := s.Apply([]change.Op{change.Delete(order.Path)})
			if err := cmp.Or(doneOrderErr, diskOrderErr); err != nil {
				return err
			}
		}
		return reportAdded(ctx, s, next, name)
	})
}

// preparePoolVolume has the disks of a new volume made. It returns the layout to request.
func preparePoolVolume(ctx context.Context, s *control.Session, in rules.LayoutInput, size int64) (volume.Layout,
	error) {
	next, err := rules.NewLayout(s.Tree, s.Res, in.Name, size)
	if err == nil && !next.Same(exclusion.OrderedLayout(s.Tree, s.Res, s.Host)) {
		err = rules.CheckAddVolume(s.Tree, in)
	}
	if err != nil {
		return nil, err
	}
	order, open := pool.NewVolume(s.Tree, s.Res)
	if !open || order.Volume != in.Name || order.Size != size {
		err := rules.CheckNoNewVolume(s.Tree, s.Res)
		if err == nil {
			err = rules.CheckRoom(s.Tree, s.Res, in.Silent, in.Name, size)
		}
		if err == nil {
			err = forgetDisks(ctx, s, in)
		}
		if err != nil {
			return nil, err
		}
		order = schema.OrderedDisk{Token: pool.NewID(), Volume: in.Name, Size: size,
			Start: schema.Size.Of(s.Res).Get(s.Tree)}
	}
	if err := orderDisks(ctx, s, order); err != nil {
		return nil, err
	}
	if _, err := s.Tree.Rescan(rules.ResourceDirs(s.Tree, s.Res)...); err != nil {
		return nil, err
	}
	block := cmp.Or(schema.BlockSize.Of(s.Res).Get(s.Tree), symlinktree.DefaultBlockSize)
	return next, s.Apply([]change.Op{change.Set(schema.VolumeBlockSize.Of(s.Res, in.Name).To(block))})
}

// planVolumeService deletes the keys of an earlier volume of that name, and requests the file system for the new disk
// of the primary.
func planVolumeService(s *control.Session, v NewVolume) []change.Op {
	batch := rules.DeleteAll(s.Tree, service.VolumePaths(s.Res, v.Name)...)
	if !v.Format {
		return batch
	}
	replica, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(s.Host)
	disk := pool.Name{ID: replica.ID, Volume: v.Name, Token: schema.DiskOrder.Of(s.Res).Get(s.Tree).Token}
	order := schema.FormatOrder{Disk: disk.Key(), Log: schema.Replay.Of(s.Res, s.Host).Get(s.Tree).Seq}
	return append(batch, change.Set(service.FormatLink(s.Res, v.Name).To(order)))
}

// RemovePoolVolume removes a volume. For a resource in pools it works on any node.
func RemovePoolVolume(ctx context.Context, s *control.Session, name string) error {
	if err := rules.CheckVolumeName(name); err != nil {
		return err
	}
	if !schema.Placed.Of(s.Res).Exists(s.Tree) {
		return removeVolume(ctx, s, name)
	}
	return onPrimary(ctx, s, name, func(s *control.Session, in rules.LayoutInput) error {
		s.NoWait = false // the disks are released after the removal
		return removeOnPrimary(ctx, s, in)
	})
}
