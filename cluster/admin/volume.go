package admin

import (
	"context"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/symlinktree"
)

// VolumeDisk is the disk of this node for a further volume.
type VolumeDisk struct {
	Name     string // of the volume: at most 24 letters, digits, '_' and '-'
	Disk     string // absolute path of a block device or a regular file
	FileSize int64  // instead of Disk: create a sparse file of this size below the root of the tree
}

// disk checks v, and returns it in the form of the rules.
func (v VolumeDisk) disk(res string, size int64) (rules.Disk, error) {
	d := rules.Disk{Volume: v.Name, Path: v.Disk, FileSize: v.FileSize, Device: res, Size: size}
	if err := rules.CheckVolumeName(v.Name); err != nil {
		return d, err
	}
	if v.Disk != "" && v.FileSize != 0 {
		return d, refusal.Usage("volume %s: give either a disk or the size of a file", v.Name)
	}
	return d, d.Check()
}

// VolumeOptions are the options of AddVolume. Force goes on although a member does not answer.
type VolumeOptions struct {
	Options
	VolumeDisk
	Size int64 // of the volume in bytes, a multiple of 4096; default: the whole disk, or the size that the volume has
	// FromResource, instead of a disk, is a resource that becomes the volume without a copy, and is deleted. Both must have
	// the same members and primary, and be closed and consistent. After an error, repeat the call.
	FromResource string
}

// AddVolume adds a volume that shares the log, the write order and the primary role of a resource.
//
// On the primary the volume begins with the content of the disk, and the call returns when its device is there. On each
// other member a second call then makes a disk a replica of the volume. The content of that disk is lost, and the call
// returns when the copy has been requested: see Wait.
//
// With a Size and no disk, one call on any member of the cluster adds a volume of zeroes to all replicas in pools.
func (c *Client) AddVolume(ctx context.Context, res string, o VolumeOptions) (Result, error) {
	inPools := o.Disk == "" && o.FileSize == 0 && o.FromResource == "" && o.Size != 0
	access := rules.Access{Mounted: true, Placed: inPools}
	return c.onResource(ctx, "add-volume", res, access, o.Options, func(ctx context.Context, s *control.Session) error {
		if inPools {
			return ops.AddPoolVolume(ctx, s, ops.NewVolume{Name: o.Name, Size: o.Size})
		}
		if o.FromResource == "" {
			disk, err := o.disk(res, o.Size)
			if err != nil {
				return err
			}
			return ops.AddVolume(ctx, s, disk)
		}
		if o.Disk != "" || o.FileSize != 0 || o.Size != 0 {
			return refusal.Usage("add-volume: give either a disk or a resource")
		}
		return ops.AbsorbResource(ctx, s, o.Name, symlinktree.Resource(o.FromResource))
	})
}

// RemoveVolume removes a further volume whose device is closed. It runs on the primary. The disks stay as they are.
//
// With replicas in pools it runs on any member of the cluster, and the pool disks of the volume are deleted.
func (c *Client) RemoveVolume(ctx context.Context, res, name string, o Options) (Result, error) {
	return c.onResource(ctx, "remove-volume", res, rules.Access{Placed: true}, o, func(ctx context.Context, s *control.Session) error {
		return ops.RemovePoolVolume(ctx, s, name)
	})
}
