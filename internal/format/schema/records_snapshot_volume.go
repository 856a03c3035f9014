package schema

import (
	"encoding/json"
	"strings"

	"mars/internal/format/volume"
)

// SnapshotVolume has the further volumes of snapshots. One link could not hold the paths of all.
var SnapshotVolume = ofMemberKey("resource-R/actual-H/snapvolume-NAME", snapshotVolumeState, marsd, Ours,
	"NAME is SNAPSHOT@VOLUME: a further volume of that snapshot on H, with its size, its device and users")

var snapshotVolumeState = record(Format{Syntax: "JSON object", tolerant: true}, func(v string) (s SnapshotVolumeState, err error) {
	if json.Unmarshal([]byte(v), &s) != nil || s.Size <= 0 {
		return SnapshotVolumeState{}, want(false, "%.80q is not the state of a volume of a snapshot", v)
	}
	return s, nil
})

// SnapshotPart names one volume of a snapshot.
type SnapshotPart struct{ Snapshot, Volume string }

// Key returns the key of the part in the rows SnapshotVolume and SnapshotDevice.
func (p SnapshotPart) Key() string {
	if p.Volume == volume.First {
		return p.Snapshot
	}
	return p.Snapshot + "@" + p.Volume
}

// SnapshotPartOf is the inverse of SnapshotPart.Key.
func SnapshotPartOf(key string) (p SnapshotPart) {
	p.Snapshot, p.Volume, _ = strings.Cut(key, "@")
	return p
}

// SnapshotVolumeState is what a member publishes about one volume of a snapshot. The texts are as in SnapshotState.
type SnapshotVolumeState struct {
	Start   int64  `json:"start"` // see volume.Volume
	Size    int64  `json:"size"`  // in bytes, at the snapshot
	Socket  string `json:"socket,omitempty"`
	Device  string `json:"device,omitempty"`
	Users   string `json:"users,omitempty"`
	Problem string `json:"problem,omitempty"`
}

func (s SnapshotVolumeState) String() string { return shortJSON(&s, &s.Users, &s.Problem) }
