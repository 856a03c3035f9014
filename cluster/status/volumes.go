package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// withoutHoles returns how many bytes before an address do not belong to removed volumes.
func withoutHoles(l volume.Layout, addr int64) int64 {
	bytes := addr
	for p := range l.Pieces(0, addr) {
		if p.Hole {
			bytes -= p.Len
		}
	}
	return bytes
}

// Volumes returns all volumes of the resource as host has them, in the order in which they were added.
func (c *Context) Volumes(host string) (list []VolumeReport) {
	t := c.Tree
	r := c.Resource()
	l := layout(c)
	synced, wanted := c.syncAddresses(host)
	consistent := diskstate.ConsistentSize(t, r, host)
	blocked := false
	complete := Unsynced(t, r, host) == nil
	for _, v := range l.Volumes() {
		report := c.volumeOn(host, v)
		report.SyncRest = max(0, l.Cut(wanted).SizeOf(v.Name)-l.Cut(synced).SizeOf(v.Name))
		switch {
		case report.Disk == "":
			report.State = VolumeNoDisk
		case report.Problem != "", c.diskAbsent(host, report.Disk), Unconfirmed(t, c.Res, host), OtherDisk(t, c.Res, host):
			report.State = VolumeUnusableDisk
		case hasOtherVolumes(c, host) && !slices.Contains(diskstate.Layout(t, r, host).Volumes(), v):
			report.State = VolumeDiffers
		case v.Start >= wanted && wanted > 0: // its replay has not reached the addition
			report.State = VolumeWaiting
		case complete || v.Start < consistent:
			report.State = VolumeConsistent
		case blocked:
			report.State = VolumeWaiting
		default:
			report.State = VolumeCopying
		}
		blocked = blocked || report.Disk == "" || report.Problem != ""
		list = append(list, report)
	}
	if len(list) > 1 {
		leaveOutUsers(&list[0], list[1:])
	}
	return list
}

// leaveOutUsers removes the users of further volumes from the first one, whose links describe all volumes.
func leaveOutUsers(v *VolumeReport, further []VolumeReport) {
	for _, other := range slices.Backward(further) {
		v.OpenCount = max(0, v.OpenCount-other.OpenCount)
		if v.Users != nil && other.Users != nil {
			v.Users = unlessZero(strings.TrimSuffix(strings.TrimSuffix(*v.Users, *other.Users), "; "))
		}
	}
}

// volumeOn returns the disk and the device of a volume on host.
func (c *Context) volumeOn(host string, v volume.Volume) VolumeReport {
	t, r := c.Tree, c.Resource()
	report := VolumeReport{Name: v.Name, DeviceName: volume.DeviceName(r, v.Name), Host: host, SizeBytes: v.Size,
		Disk: diskstate.VolumeDisk(t, r, host, v).Path}
	s := schema.VolumeState{DiskSize: schema.DiskSize.Of(r, host).Get(t), Socket: schema.Socket.Of(r, host).Get(t),
		Device: c.blockDevice(host),
		Users:  c.DeviceUsers(host), OpenCount: schema.OpenCount.Of(r, host).Get(t)}
	report.Device = c.Device(host)
	report.Present = c.DevicePresent(host)
	report.BlockSize = unlessZero(c.BlockSize())
	if v.Name != volume.First {
		s = schema.Volume.Of(r, host, v.Name).Get(t)
		report.Device = cmp.Or(s.Device, s.Socket, "/dev/mars/"+report.DeviceName)
		report.Present = cmp.Or(s.Device, s.Socket) != "" && c.is(schema.IsPrimary, host) && !c.killed(host)
		report.BlockSize = unlessZero(schema.VolumeBlockSize.Of(r, v.Name).Get(t))
	}
	report.DiskSize = unlessZero(s.DiskSize)
	report.Problem = s.Problem
	report.OpenCount = s.OpenCount
	report.Socket = unlessZero(s.Socket)
	report.Block = unlessZero(s.Device)
	report.Users = unlessZero(s.Users)
	if m, ok := c.mountOf(host, report.Device); ok {
		report.MountPoint = m.Point
	}
	return report
}

// unlessZero returns a pointer to v; nil for the zero value, which JSON shows as null.
func unlessZero[T comparable](v T) *T {
	var zero T
	if v == zero {
		return nil
	}
	return &v
}

// severalVolumes returns the volumes on host; nil if the resource has only one.
func (c *Context) severalVolumes(host string) []VolumeReport {
	if len(layout(c).Volumes()) < 2 {
		return nil
	}
	return c.Volumes(host)
}

// Lacking returns the names of the volumes without which host would be promoted; nil if it has all, or cannot be
// promoted.
func (c *Context) Lacking(host string) (names []string) {
	if Unconfirmed(c.Tree, c.Res, host) || OtherDisk(c.Tree, c.Res, host) {
		return nil
	}
	for _, v := range diskstate.Lacks(c.Tree, c.Resource(), host) {
		names = append(names, v.Name)
	}
	return names
}

// SpareSpace returns how many bytes of its disk the volume does not use, and by how many all members could grow it.
// Amounts up to Threshold are 0.
func (c *Context) SpareSpace(v VolumeReport) (unused, possible int64) {
	above := func(size int64) int64 {
		if size-v.SizeBytes <= c.Threshold {
			return 0
		}
		return size - v.SizeBytes
	}
	_, disk := diskSize(c.Tree, c.Resource(), v.Host, v.Name)
	return above(disk), above(PossibleVolumeSize(c.Tree, c.Res, v.Name))
}

// volumesOf returns the volumes on the members that are reachable, volume by volume; nil if the resource has only one.
func (c *Context) volumesOf(members []MemberSummary) (list []VolumeReport) {
	for _, m := range members {
		if !m.Silent {
			list = append(list, c.severalVolumes(m.Host)...)
		}
	}
	l := layout(c)
	slices.SortStableFunc(list, func(a, b VolumeReport) int {
		x, _ := l.Find(a.Name)
		y, _ := l.Find(b.Name)
		return cmp.Compare(x.Start, y.Start)
	})
	return list
}

// PossibleVolumeSize returns the largest size of a volume that the disks of all members can hold, in bytes; 0 if
// unknown. The first volume has the name "". A member that has no disk for a further volume sets no limit.
func PossibleVolumeSize(t symlinktree.Reader, res, name string) (least int64) {
	r := symlinktree.Resource(res)
	v, ok := schema.Layout.Of(r).Get(t).Find(name)
	if !ok && name != volume.First {
		return 0
	}
	for _, h := range Members(t, res) {
		if name != volume.First && diskstate.VolumeDisk(t, r, h, v).Path == "" {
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

// volumesInUse returns the device names of the volumes that have clients.
func volumesInUse(r *Report) (names []string) {
	for _, v := range r.Volumes {
		if v.OpenCount > 0 {
			names = append(names, v.DeviceName)
		}
	}
	return names
}
