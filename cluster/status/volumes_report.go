package status

import (
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// States of a volume on a member.
const (
	VolumeConsistent   = "consistent"    // the member can be promoted with it
	VolumeCopying      = "copying"       // its resync has not ended, or replay has not passed the sync end
	VolumeWaiting      = "waiting"       // its resync cannot begin, because an earlier volume has no usable disk
	VolumeDiffers      = "differs"       // the member has another volume at these addresses
	VolumeNoDisk       = "no disk"       // the member was given no disk for it
	VolumeUnusableDisk = "unusable disk" // the disk is missing, cannot be opened, or is not known to be a replica
)

// VolumeReport is a volume of a resource on one member.
type VolumeReport struct {
	Name       string `json:"name"`        // empty: the first volume
	DeviceName string `json:"device_name"` // db, or db.wal
	Host       string `json:"host"`
	State      string `json:"state"`
	SizeBytes  int64  `json:"size_bytes"`
	BlockSize  *int64 `json:"block_size_bytes"`
	SyncRest   int64  `json:"sync_rest_bytes"`

	Disk     string `json:"disk"`
	DiskSize *int64 `json:"disk_size_bytes"`
	Problem  string `json:"problem"` // why marsd cannot open the disk

	Device     string  `json:"device"`  // as in DeviceReport
	Present    bool    `json:"present"` // the device is there
	Socket     *string `json:"nbd_socket"`
	Block      *string `json:"block_device"`
	Users      *string `json:"users"`
	OpenCount  int64   `json:"open_count"`
	MountPoint string  `json:"mount_point"`
}

// StateText returns the state with the progress of a copy, and with the use of the device.
func (v VolumeReport) StateText() string {
	switch {
	case v.State == VolumeCopying && v.SyncRest > 0:
		return v.State + ", " + wording.SizeText(v.SyncRest) + " left"
	case v.MountPoint != "":
		return v.State + ", mounted on " + v.MountPoint
	case v.Present && v.OpenCount > 0:
		return v.State + ", in use"
	}
	return v.State
}

// layout returns the layout of the resource; nil while its link is broken.
func layout(c *Context) volume.Layout {
	if l, ok := schema.Layout.Of(c.Resource()).Lookup(c.Tree); ok {
		return l
	}
	return nil
}

// diskSize returns the link with the size of the disk of host for a volume, and that size in bytes; 0 if unknown.
func diskSize(t schema.Reader, r symlinktree.Resource, host, name string) (link string, size int64) {
	if name == volume.First {
		l := schema.DiskSize.Of(r, host)
		return l.Path, l.Get(t)
	}
	l := schema.Volume.Of(r, host, name)
	return l.Path, l.Get(t).DiskSize
}
