package service

import (
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// FormatLink returns the link with the request to format a volume.
func FormatLink(r symlinktree.Resource, name string) *schema.Link[schema.FormatOrder] {
	if name == volume.First {
		return schema.Unformatted.Of(r)
	}
	return schema.VolumeUnformatted.Of(r, name)
}

// VolumePaths returns the paths of all links about the file system and the mount of a volume.
func VolumePaths(r symlinktree.Resource, name string) []string {
	return []string{FormatLink(r, name).Path, MountLink(r, name).Path, FilesystemLink(r, name).Path}
}

// FormatDue reports whether a host has to make the file system of a volume now.
func FormatDue(t symlinktree.Reader, r symlinktree.Resource, host, name string) bool {
	if !hasFormatOrder(t, r, host, name) || !schema.Primary.Of(r).Is(t, host) {
		return false
	}
	w := Wanted(t, r)
	return w.Volume(name).Filesystem != "" && w.Hold.Reason != schema.HoldArchive && w.Broken == ""
}

// hasFormatOrder reports whether a volume was created for a file system that a host has not begun to make, and whether
// that host still has all writes to the volume.
func hasFormatOrder(t symlinktree.Reader, r symlinktree.Resource, host, name string) bool {
	order, ordered := FormatLink(r, name).Lookup(t)
	if !ordered {
		return false
	}
	v, exists := schema.Layout.Of(r).Get(t).Find(name)
	disk, inPool := pool.NameOf(diskstate.VolumeDisk(t, r, host, v).Path)
	sameDisk := exists && inPool && disk.Res == r && disk.Key() == order.Disk
	_, isBeingFilled := schema.CloneOf(t, r)
	otherHasLogged := slices.ContainsFunc(symlinktree.Members(t, r), func(member string) bool {
		at := schema.Replay.Of(r, member).Get(t)
		return at.Seq > order.Log && at.Origin != host
	})
	return sameDisk && !isBeingFilled && !otherHasLogged
}

// SpendFormat deletes the format request of a volume durably. It has to succeed before the first write of mkfs, so that
// no crash leads to a second attempt.
func SpendFormat(t *symlinktree.Tree, r symlinktree.Resource, name string) error {
	return t.SetDurable(FormatLink(r, name).Path, symlinktree.Deleted)
}
