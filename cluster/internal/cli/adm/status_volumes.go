package adm

import (
	"cmp"

	"mars/cluster/status"
)

// volumes writes the table of the volumes of resources that have several. Of many resources it has only those with
// problems.
func (p *page) volumes(list []status.ResourceSummary) {
	t := table{page: p, head: []string{"VOLUME", ">SIZE", "HOST", "DISK", "STATE"}, optional: []int{3, 1}}
	for _, r := range list {
		if !p.all && len(list) > manyResources && r.Severity() == status.Info {
			continue
		}
		for i, v := range r.Volumes {
			first := []cell{{v.DeviceName, ""}, {size(v.SizeBytes), ""}}
			if i > 0 && r.Volumes[i-1].Name == v.Name {
				first = make([]cell, 2)
			}
			t.add(append(first, cell{v.Host, ""}, cell{cmp.Or(v.Disk, "-"), ""}, cell{v.StateText(), volumeColours[v.State]})...)
		}
	}
	if len(t.rows) > 0 {
		p.b.WriteString("\n")
		t.write()
	}
}

var volumeColours = map[string]string{
	status.VolumeConsistent: green, status.VolumeCopying: cyan, status.VolumeWaiting: yellow, status.VolumeNoDisk: yellow,
	status.VolumeUnusableDisk: red, status.VolumeDiffers: red,
}
