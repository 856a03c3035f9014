package schema

import (
	"encoding/json"
	"fmt"
	"strings"

	"mars/internal/format/value"
	"mars/internal/format/volume"
)

// The links that hold a size, read as layouts. For a resource with further volumes only these rows may write them.
var (
	Layout        = Row1[value.Resource, volume.Layout]{Size.Row, layout}
	GrowToLayout  = Row1[value.Resource, volume.Layout]{GrowTo.Row, layout}
	ReplicaLayout = Row2[value.Resource, string, volume.Layout]{ReplicaSize.Row, layout}
)

// The further volumes of a resource.
var (
	WantedLayout = ofMember("resource-R/todo-H/volumes", layout, by("add-volume, remove-volume"), Ours,
		"H, the primary, adds or removes volumes until `size` has this value. It counts while it is newer than `size`")
	VolumeDisk = ofMemberKey("resource-R/todo-H/volume-disk-NAME",
		volumeDisk, by("add-volume, join-resource, set-disk"), Ours|Authored|Orderable,
		"the disk of H for the volume NAME that begins at the address START. `equal`: it has the content with which the volume "+
			"begins, so H does not copy it")
	VolumeBlockSize = ofResourceKey("resource-R/defaults/block-size-NAME", blockSize, by("add-volume, set-block-size"), Ours,
		"as `block-size`, for the volume NAME")
	ConsistentSize = ofMember("resource-R/actual-H/consistent-size", bytes, marsd, Ours,
		"the volumes of H before this address were consistent when its last resync began. It is ignored if it is older than "+
			"`skip-check-H`, or larger than `syncstatus-H`")
	Volume = ofMemberKey("resource-R/actual-H/volume-NAME", volumeState, marsd, Ours,
		"the volume NAME on H: the size of its disk, and its socket, block device and users")
	VolumeKernelDevice = ofMemberKey("resource-R/local-H/nbd-volume-NAME", kernelIndex, marsd, 0,
		"as `nbd-device`, for the volume NAME")
	SparseVolume = ofHostKeys("local-H/disk-R.NAME", file, by("add-volume, join-resource"), 0,
		"the disk of the volume NAME of R on H, if the command was given a size")
)

// layoutSyntax is the syntax of the links that hold a size.
const layoutSyntax = "bytes, or `volumes=` and segments NAME:BYTES, joined by `+` ([layout](#how-volumes-are-stored))"

// The types of these rows.
var (
	layout     = newType(Format{Syntax: layoutSyntax}, volume.Parse, volume.Layout.String)
	layoutSize = newType(Format{Syntax: layoutSyntax, Unit: Bytes}, func(v string) (int64, error) {
		l, err := volume.Parse(v)
		return l.Size(), err
	}, count.format)
	volumeDisk  = record(Format{Syntax: "START,`copy` or `equal`,PATH"}, parseVolumeDisk)
	volumeState = jsonType[VolumeState]("JSON object")
)

// DiskOfVolume is the disk of a member for a further volume.
type DiskOfVolume struct {
	Start int64 // see volume.Volume; the link does not apply to another volume of the same name
	Equal bool  // the disk has the content with which the volume begins
	Path  string
}

func (d DiskOfVolume) String() string {
	content := "copy"
	if d.Equal {
		content = "equal"
	}
	return fmt.Sprintf("%d,%s,%s", d.Start, content, d.Path)
}

func parseVolumeDisk(v string) (DiskOfVolume, error) {
	f := append(strings.SplitN(v, ",", 3), "", "")
	d := DiskOfVolume{Start: value.LeadingInt(f[0]), Equal: f[1] == "equal", Path: f[2]}
	if d.String() != v || d.Path == "" {
		return DiskOfVolume{}, want(false, "%.80q is not START,copy,PATH", v)
	}
	return d, nil
}

// VolumeState is the status of a further volume on a member.
type VolumeState struct {
	DiskSize   int64  `json:"disk_size,omitempty"`   // in bytes; 0: the disk is not open
	Problem    string `json:"problem,omitempty"`     // why the disk cannot be opened
	Socket     string `json:"socket,omitempty"`      // "": the volume is not exported
	Device     string `json:"device,omitempty"`      // path of the block device
	DeviceSize int64  `json:"device_size,omitempty"` // in bytes, while the volume is exported
	Users      string `json:"users,omitempty"`       // as in the link device-users
	OpenCount  int64  `json:"open_count,omitempty"`
}

func (s VolumeState) String() string {
	b, _ := json.Marshal(s) // it cannot fail for these fields
	return string(b)
}
