package web

import "mars/cluster/status"

// volumeRow is a volume of the only resource on one member.
type volumeRow struct {
	Name, Size, Host, Disk, State string
	Mark                          mark
}

var volumeMarks = map[string]mark{
	status.VolumeConsistent: fine, status.VolumeCopying: busy, status.VolumeWaiting: warning, status.VolumeNoDisk: warning,
	status.VolumeUnusableDisk: critical, status.VolumeDiffers: critical,
}

func newVolumeRows(list []status.VolumeReport) (rows []volumeRow) {
	for _, v := range list {
		rows = append(rows, volumeRow{Name: status.Printable(v.DeviceName), Size: status.SizeText(v.SizeBytes),
			Host: status.Printable(v.Host),
			Disk: status.Printable(v.Disk), State: status.Printable(v.StateText()), Mark: volumeMarks[v.State]})
	}
	return rows
}
