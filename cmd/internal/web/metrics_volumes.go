package web

import "mars/cluster/status"

// The metrics of volumes. A resource with one volume has none. The label volume is the name of the device: db, db.wal.
var (
	volumeSize       = gauge("volume_size_bytes", "Size of a volume.", "resource", "volume")
	volumeHasDisk    = gauge("volume_disk_present", "Whether this node has a usable disk for a volume.", "resource", "volume")
	volumeConsistent = gauge("volume_consistent", "Whether this node has a consistent copy of a volume, with which it can be promoted.", "resource", "volume")
	volumeSyncRest   = gauge("volume_sync_remaining_bytes", "Bytes of a volume that the initial sync or a resync still has to compare or copy.",
		"resource", "volume")
	volumeUsers = gauge("volume_users", "Users of the device of a volume: mounts, processes and connections.", "resource", "volume")
)

// volumes puts the volumes on this node.
func (o out) volumes(r *status.Report) {
	for _, v := range r.Volumes {
		o.put(volumeSize, float64(v.SizeBytes), r.Resource, v.DeviceName)
		o.putBool(volumeHasDisk, v.State != status.VolumeNoDisk && v.State != status.VolumeUnusableDisk, r.Resource, v.DeviceName)
		o.putBool(volumeConsistent, v.State == status.VolumeConsistent, r.Resource, v.DeviceName)
		o.put(volumeSyncRest, float64(v.SyncRest), r.Resource, v.DeviceName)
		if v.Present {
			o.put(volumeUsers, float64(v.OpenCount), r.Resource, v.DeviceName)
		}
	}
}
