package rules

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/state/exclusion"
	"mars/cluster/internal/volumes/growth"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// This file has the rules for the disks that a member gives to the volumes of a resource.

// DiskUse is a disk of a host, and the volume that has it.
type DiskUse struct {
	Res    symlinktree.Resource
	Volume string
	Path   string
}

// Refusal refuses the disk for another purpose. path is the name by which the caller knows it.
func (u DiskUse) Refusal(path string) error {
	if u.Volume == volume.First {
		return refusal.InUse.New("name another disk", "disk %s is used by resource %s", path, u.Res)
	}
	return refusal.InUse.New("name another disk", "disk %s is used by volume %s", path, volume.DeviceName(u.Res, u.Volume))
}

// DisksOf returns the disks of host for a resource, in the order of the volumes. It includes those of a volume that has
// been ordered, and of one that host keeps until its replay has reached the removal. Of a resource with one volume it
// reads no subdirectory, because create-resource calls it for all resources.
func DisksOf(t status.Tree, r symlinktree.Resource, host string) (list []DiskUse) {
	volumes := []volume.Volume{{Name: volume.First}}
	if l := schema.Layout.Of(r).Get(t); !l.IsPlain() {
		volumes = slices.Concat(l.Volumes(), schema.ReplicaLayout.Of(r, host).Get(t).Volumes(),
			exclusion.OrderedLayout(t, r, host).Volumes())
	}
	for _, v := range volumes {
		if u := (DiskUse{r, v.Name, growth.Disk(t, r, host, v).Path}); u.Path != "" && !slices.Contains(list, u) {
			list = append(list, u)
		}
	}
	return list
}

// OtherDisks returns the disks of host for all resources, except that of one volume.
func OtherDisks(t status.Tree, r symlinktree.Resource, host, name string) (list []DiskUse) {
	for _, o := range status.Resources(t) {
		list = append(list, DisksOf(t, symlinktree.Resource(o), host)...)
	}
	return slices.DeleteFunc(list, func(u DiskUse) bool { return u.Res == r && u.Volume == name })
}

// FindVolume returns a volume of a resource, or refuses.
func FindVolume(t status.Tree, r symlinktree.Resource, name string) (volume.Volume, error) {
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

// DeviceNames returns the names of the devices of volumes: db.wal, db.index.
func DeviceNames(r symlinktree.Resource, list []volume.Volume) string {
	var names []string
	for _, v := range list {
		names = append(names, volume.DeviceName(r, v.Name))
	}
	return strings.Join(names, ", ")
}

// CheckVolumeName returns an error unless a further volume can have this name.
func CheckVolumeName(name string) error {
	if err := volume.ValidName(name); err != nil {
		return refusal.Usage("volume: %v", err)
	}
	return nil
}

// checkFurther returns an error for the disks of further volumes that the tree cannot hold, and for repeated ones.
func (d Disk) checkFurther() error {
	for i, v := range d.Further {
		if err := CheckVolumeName(v.Volume); err != nil {
			return err
		}
		if err := v.Check(); err != nil {
			return err
		}
		if slices.ContainsFunc(d.Further[:i], func(o Disk) bool { return o.Volume == v.Volume }) {
			return refusal.Usage("volume %s is named twice", v.Volume)
		}
	}
	return nil
}

// withoutDisk returns the volumes for which host has no disk.
func withoutDisk(t status.Tree, r symlinktree.Resource, host string) []volume.Volume {
	return slices.DeleteFunc(schema.Layout.Of(r).Get(t).Volumes(), func(v volume.Volume) bool {
		return growth.Disk(t, r, host, v).Path != ""
	})
}

// CheckAllDisks refuses unless host has a disk for each further volume.
func CheckAllDisks(t status.Tree, r symlinktree.Resource, host string) error {
	if names := VolumeNames(withoutDisk(t, r, host)); len(names) > 0 {
		return refusal.New(fmt.Sprintf("on %s: marsadm add-volume %s %s DISK", host, r, names[0]),
			"%s has no disk for the volume %s", host, strings.Join(names, ", "))
	}
	return nil
}

// CheckDiskSize refuses a disk of have bytes that is smaller than its volume.
func CheckDiskSize(t status.Tree, r symlinktree.Resource, a Disk, have int64) error {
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
func CheckGiveDisk(t status.Tree, r symlinktree.Resource, host string, v volume.Volume, a Disk) error {
	old := growth.Disk(t, r, host, v).Path
	own := growth.Layout(t, r, host)
	earlier, keeps := own.Find(v.Name)
	hasContent := schema.SyncStatus.Of(r, host).Get(t) > v.Start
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

// checkJoinVolumes refuses a join unless it names a large enough disk for each further volume, and for no other.
func checkJoinVolumes(t status.Tree, in JoinResourceInput) error {
	r, l := in.Res, schema.Layout.Of(in.Res).Get(t)
	missing := VolumeNames(l.Volumes())
	hint := "marsadm join-resource " + string(r) + " DISK " + strings.Join(missing, "=DISK ") + "=DISK"
	for _, a := range in.Further {
		if _, err := FindVolume(t, r, a.Volume); err != nil {
			return err
		}
		if err := CheckDiskUse(t, r, in.Host, a); err != nil {
			return err
		}
		if err := CheckDiskSize(t, r, a, in.FurtherSizes[a.Volume]); err != nil {
			return err
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == a.Volume })
	}
	switch {
	case len(missing) > 0:
		return refusal.New(hint, "no disk is named for its volume %s", strings.Join(missing, ", "))
	case !l.IsPlain():
		return checkKnowVolumes(t, in.Host)
	}
	return nil
}

// planJoinVolumes sets the disks of a new member for the further volumes.
func planJoinVolumes(t status.Tree, in JoinResourceInput) (batch []change.Op) {
	for _, a := range in.Further {
		if v, ok := schema.Layout.Of(in.Res).Get(t).Find(a.Volume); ok {
			batch = append(batch, PlanDisk(in.Res, in.Host, v, a.Path))
		}
	}
	return batch
}

// HasDisk reports whether the volume of a exists, with the size in a if there is one, and host has that disk for it.
func HasDisk(t status.Tree, r symlinktree.Resource, host string, a Disk) bool {
	v, err := FindVolume(t, r, a.Volume)
	return err == nil && growth.Disk(t, r, host, v).Path == a.Path && (a.Size == 0 || a.Size == v.Size)
}

// DiskWords returns the present disks of host as the words of join-resource: DISK NAME=DISK.
func DiskWords(t status.Tree, r symlinktree.Resource, host string) string {
	words := []string{schema.Disk.Of(r, host).Get(t)}
	for _, v := range schema.Layout.Of(r).Get(t).Volumes() {
		if path := growth.Disk(t, r, host, v).Path; v.Name != volume.First && path != "" {
			words = append(words, v.Name+"="+path)
		} else if v.Name != volume.First {
			words = append(words, v.Name+"=DISK")
		}
	}
	return strings.Join(words, " ")
}
