package rules

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/history"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// MinDisk is the size in bytes that a disk must exceed.
const MinDisk = 65536

// Disk has the arguments of create-resource, join-resource and add-volume.
type Disk struct {
	Path, Device string
	Size         int64  // wanted, 0 = not given
	FileSize     int64  // size of the sparse file to make as the disk, 0 = the disk is there
	Volume       string // the volume that gets the disk
	Further      []Disk // join-resource: the disks of the further volumes
}

// CheckDiskUse refuses a disk that another resource or volume on the host uses, and a device name of another resource.
func CheckDiskUse(t symlinktree.Reader, r symlinktree.Resource, host string, a Disk) error {
	for _, u := range OtherDisks(t, r, host, a.Volume) {
		if u.Path == a.Path {
			return u.Refusal(a.Path)
		}
	}
	for _, name := range status.Resources(t) {
		o := symlinktree.Resource(name)
		if o == r || a.Volume != volume.First {
			continue
		}
		if schema.Device.Of(o, host).Exists(t) && schema.Device.Of(o, host).Is(t, a.Device) {
			return refusal.InUse.New("name another device", "device name %s is used by resource %s", a.Device, o)
		}
	}
	return nil
}

// Check returns an error for a disk or a device name that the tree cannot hold.
func (d Disk) Check() error {
	if err := symlinktree.ValidNewValue(d.Path); err != nil && d.FileSize == 0 {
		return refusal.Usage("disk: %v", err)
	}
	if !filepath.IsAbs(d.Path) && d.FileSize == 0 {
		return refusal.Usage("disk %q is no absolute path", d.Path)
	}
	if err := symlinktree.ValidName(d.Device); err != nil {
		return refusal.Usage("device name %q: %v", d.Device, err)
	}
	return errors.Join(CheckSize(d.Size), CheckSize(d.FileSize), d.checkFurther())
}

// CheckSize returns an error unless n is a multiple of PageSize, 0 or more.
func CheckSize(n int64) error {
	if n < 0 || n%PageSize != 0 {
		return refusal.Usage("size %d is not a multiple of %d, 0 or more", n, PageSize)
	}
	return nil
}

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
// been requested, and of one that host keeps until its replay has reached the removal. Of a resource with one volume it
// reads no subdirectory, because create-resource calls it for all resources.
func DisksOf(t symlinktree.Reader, r symlinktree.Resource, host string) (list []DiskUse) {
	volumes := []volume.Volume{{Name: volume.First}}
	if l := schema.Layout.Of(r).Get(t); !l.IsPlain() {
		volumes = slices.Concat(l.Volumes(), schema.ReplicaLayout.Of(r, host).Get(t).Volumes(),
			exclusion.OrderedLayout(t, r, host).Volumes())
	}
	for _, v := range volumes {
		if u := (DiskUse{r, v.Name, diskstate.VolumeDisk(t, r, host, v).Path}); u.Path != "" && !slices.Contains(list, u) {
			list = append(list, u)
		}
	}
	return list
}

// OtherDisks returns the disks of host for all resources, except that of one volume.
func OtherDisks(t symlinktree.Reader, r symlinktree.Resource, host, name string) (list []DiskUse) {
	for _, o := range status.Resources(t) {
		list = append(list, DisksOf(t, symlinktree.Resource(o), host)...)
	}
	return slices.DeleteFunc(list, func(u DiskUse) bool { return u.Res == r && u.Volume == name })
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

// DiskWords returns the present disks of host as the words of join-resource: DISK NAME=DISK.
func DiskWords(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	words := []string{schema.Disk.Of(r, host).Get(t)}
	for _, v := range schema.Layout.Of(r).Get(t).Volumes() {
		if path := diskstate.VolumeDisk(t, r, host, v).Path; v.Name != volume.First && path != "" {
			words = append(words, v.Name+"="+path)
		} else if v.Name != volume.First {
			words = append(words, v.Name+"=DISK")
		}
	}
	return input.ShellWords(words...)
}

// CheckVolumeName returns an error unless a further volume can have this name.
func CheckVolumeName(name string) error {
	if err := volume.ValidName(name); err != nil {
		return refusal.Usage("volume: %v", err)
	}
	return nil
}

// lacksPublished describes what host lacks of the writes that old has published, "" if it has all. It is for an old primary that does not
// have its disk, and so cannot find the end of its own log.
func lacksPublished(t symlinktree.Reader, r symlinktree.Resource, old, host string, last int) string {
	theirs := schema.Version.Of(r, last, old).Text(t)
	ours := schema.Version.Of(r, last, host).Text(t)
	if theirs != ours {
		return fmt.Sprintf("%s has published %s, %s has %s", old, OrMissing(theirs), host, OrMissing(ours))
	}
	end, known := history.Read(t, r).Link(host, last)
	at := schema.Replay.Of(r, host).Read(t)
	if !known || at.State != schema.Present || at.V.Seq != end.Seq || at.V.Min != end.Pos || at.V.Len > 0 {
		return fmt.Sprintf("%s has replayed %s of %s", host, OrMissing(at.Text), OrMissing(ours))
	}
	return ""
}

// SizeHint returns the advice for a command that asks for an existing device with another size.
func SizeHint(device string, have, want int64) string {
	if want > have {
		return fmt.Sprintf("marsadm resize %s %s", device, input.FormatSize(want))
	}
	return fmt.Sprintf("%s cannot shrink, so ask for %s", device, input.FormatSize(have))
}
