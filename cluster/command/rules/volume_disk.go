package rules

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// This file has the rules for the disks that a member gives to the volumes of a resource.

// FindVolume returns a volume of a resource, or refuses.
func FindVolume(t symlinktree.Reader, r symlinktree.Resource, name string) (volume.Volume, error) {
	l := schema.Layout.Of(r).Get(t)
	v, ok := l.Find(name)
	if !ok && name != volume.First {
		return v, refusal.NotFound.New("its further volumes: "+Words(VolumeNames(l.Volumes())), "it has no volume %s", name)
	}
	return v, nil
}

// VolumeNames returns the names of the volumes of a list, without the first volume.
func VolumeNames(list []volume.Volume) (names []string) {
	for _, v := range list {
		if v.Name != volume.First {
			names = append(names, v.Name)
		}
	}
	return names
}

// withoutDisk returns the volumes for which host has no disk.
func withoutDisk(t symlinktree.Reader, r symlinktree.Resource, host string) []volume.Volume {
	return slices.DeleteFunc(schema.Layout.Of(r).Get(t).Volumes(), func(v volume.Volume) bool {
		return diskstate.VolumeDisk(t, r, host, v).Path != ""
	})
}

// CheckAllDisks refuses unless host has a disk for each further volume.
func CheckAllDisks(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if names := VolumeNames(withoutDisk(t, r, host)); len(names) > 0 {
		return refusal.New(fmt.Sprintf("on %s: marsadm add-volume %s %s DISK", host, r, names[0]),
			"%s has no disk for the volume %s", host, strings.Join(names, ", "))
	}
	return nil
}

// CheckDiskSize refuses a disk of have bytes that is smaller than its volume.
func CheckDiskSize(t symlinktree.Reader, r symlinktree.Resource, a Disk, have int64) error {
	l := schema.Layout.Of(r).Get(t)
	if size := l.SizeOf(a.Volume); have < size {
		what := "the resource"
		if !l.IsPlain() {
			what = volume.DeviceName(r, a.Volume)
		}
		return refusal.New("use a bigger disk", "%s has %d bytes, but %s has %d", a.Path, have, what, size)
	}
	return nil
}

// CheckGiveDisk refuses a disk of a secondary for an existing volume. A disk that marsd could never open can be replaced.
func CheckGiveDisk(t symlinktree.Reader, r symlinktree.Resource, host string, v volume.Volume, a Disk) error {
	old := diskstate.VolumeDisk(t, r, host, v).Path
	own := diskstate.Layout(t, r, host)
	earlier, keeps := own.Find(v.Name)
	hasContent := member.Read(t, r, host).Copied() > v.Start
	switch {
	case !own.LeadsTo(schema.Layout.Of(r).Get(t)):
		return refusal.New(fmt.Sprintf("first: marsadm invalidate %s", r), "the volumes of %s are not those of the resource", host)
	case keeps && earlier.Start != v.Start:
		return refusal.New(fmt.Sprintf("wait until it has: marsadm view %s", r),
			"%s has not replayed up to the removal of an earlier volume %s", host, v.Name)
	case a.Size != 0 && a.Size != v.Size:
		return refusal.New("leave the size out", "the size of %s is %d, not %d", volume.DeviceName(r, v.Name), v.Size, a.Size)
	case old != "" && (hasContent || schema.Volume.Of(r, host, v.Name).Get(t).Problem == ""):
		return refusal.Exists.New(fmt.Sprintf("marsadm set-disk %s %s=DISK names another path with the same content", r, v.Name),
			"%s has the disk %s for the volume %s already", host, old, v.Name)
	case hasContent:
		return refusal.New(
			fmt.Sprintf(
				"marsadm set-disk %s %s=DISK names the disk with that content; for a new disk first: marsadm invalidate %s",
				r, v.Name, r),
			"%s has content of the volume %s, but the link to its disk is missing", host, v.Name)
	}
	if err := checkConfirmed(t, r, host); err != nil {
		return err
	}
	if err := checkKnowVolumes(t, host); err != nil {
		return err
	}
	return CheckDiskUse(t, r, host, a)
}

// PlanDisk makes a path the disk of host for a volume. marsd copies what host lacks of that volume.
func PlanDisk(r symlinktree.Resource, host string, v volume.Volume, path string) change.Op {
	if v.Name == volume.First {
		return change.Set(schema.Disk.Of(r, host).To(path))
	}
	return change.Set(schema.VolumeDisk.Of(r, host, v.Name).To(schema.DiskOfVolume{Start: v.Start, Path: path}))
}

// HasDisk reports whether the volume of a exists, with the size in a if there is one, and host has that disk for it.
func HasDisk(t symlinktree.Reader, r symlinktree.Resource, host string, a Disk) bool {
	v, err := FindVolume(t, r, a.Volume)
	return err == nil && diskstate.VolumeDisk(t, r, host, v).Path == a.Path && (a.Size == 0 || a.Size == v.Size)
}
