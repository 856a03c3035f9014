package status

import (
	"mars/internal/growth"
	"mars/internal/schema"
	"mars/internal/volume"
	"mars/symlinktree"
)

// diskSize returns the link with the size of the disk of host for a volume, and that size in bytes; 0 if unknown.
func diskSize(t Tree, r symlinktree.Resource, host, name string) (link string, size int64) {
	if name == volume.First {
		l := schema.DiskSize.Of(r, host)
		return l.Path, l.Get(t)
	}
	l := schema.Volume.Of(r, host, name)
	return l.Path, l.Get(t).DiskSize
}

// PossibleVolumeSize returns the largest size of a volume that the disks of all members can hold, in bytes; 0 if
// unknown. The first volume has the name "". A member that has no disk for a further volume sets no limit.
func PossibleVolumeSize(t Tree, res, name string) (least int64) {
	r := symlinktree.Resource(res)
	v, ok := schema.Layout.Of(r).Get(t).Find(name)
	if !ok && name != volume.First {
		return 0
	}
	for _, h := range Members(t, res) {
		if name != volume.First && growth.Disk(t, r, h, v).Path == "" {
			continue
		}
		_, n := diskSize(t, r, h, name)
		if n == 0 {
			return 0
		}
		if least == 0 || n < least {
			least = n
		}
	}
	return least
}
