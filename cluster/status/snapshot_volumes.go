package status

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// SnapshotVolumeReport is a further volume of a snapshot. The texts are as in SnapshotReport.
type SnapshotVolumeReport struct {
	Name      string `json:"name"`
	SizeBytes int64  `json:"size_bytes"`
	Device    string `json:"block_device"`
	Socket    string `json:"nbd_socket"`
	URI       string `json:"uri"`
	Users     string `json:"users"`
	Problem   string `json:"problem"`
}

// snapshotVolumes returns the further volumes of a snapshot, in the order in which they were added.
func (c *Context) snapshotVolumes(s SnapshotReport) (list []SnapshotVolumeReport) {
	starts := make(map[string]int64)
	for at := range schema.SnapshotVolume.In(c.Tree.List(schema.StatusDir.Of(c.Resource(), s.Host).Path)) {
		part := schema.SnapshotPartOf(at.Key)
		if part.Snapshot != s.Name || s.EndCause != "" {
			continue
		}
		v, ok := schema.SnapshotVolume.Of(c.Resource(), s.Host, at.Key).Lookup(c.Tree)
		if !ok {
			continue
		}
		r := SnapshotVolumeReport{Name: part.Volume, SizeBytes: v.Size}
		if s.State == "ready" {
			r.Device, r.Socket, r.URI, r.Users, r.Problem = v.Device, v.Socket, c.snapshotURI(part, v.Socket), v.Users, v.Problem
		}
		list, starts[r.Name] = append(list, r), v.Start
	}
	slices.SortFunc(list, func(a, b SnapshotVolumeReport) int { return cmp.Compare(starts[a.Name], starts[b.Name]) })
	return list
}

// snapshotURI returns the NBD URI of a volume of a snapshot; "" if it has no socket.
func (c *Context) snapshotURI(p schema.SnapshotPart, socket string) string {
	if socket == "" {
		return ""
	}
	path := strings.NewReplacer("%2F", "/", "%40", "@", "+", "%20").Replace(url.QueryEscape(socket))
	return "nbd+unix:///" + volume.DeviceName(c.Resource(), p.Volume) + "@" + p.Snapshot + "?socket=" + path
}
