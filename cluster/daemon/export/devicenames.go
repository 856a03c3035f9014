package export

import (
	"strings"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// DeviceName returns the name of the export and of the block device of a volume of a snapshot: db@snap, or
// db.wal@snap.
func DeviceName(r symlinktree.Resource, p schema.SnapshotPart) string {
	return volume.DeviceName(r, p.Volume) + "@" + p.Snapshot
}

// partOf is the inverse of DeviceName. For the device of a volume, Snapshot is "".
func partOf(name string) (r symlinktree.Resource, p schema.SnapshotPart) {
	name, p.Snapshot, _ = strings.Cut(name, "@")
	name, p.Volume, _ = strings.Cut(name, ".")
	return symlinktree.Resource(name), p
}

// splitDeviceName returns the resource and the snapshot of a device: db, db.wal, db@snap or db.wal@snap. For the device
// of a volume, snapshot is "".
func splitDeviceName(name string) (r symlinktree.Resource, snapshot string) {
	r, p := partOf(name)
	return r, p.Snapshot
}

// Leftover is what an earlier marsd has left of a device. Its users wait.
type Leftover struct {
	Index   int        // of the kernel's device; -1: none
	Waiting *Inherited // the parts that were handed over; nil: none
}

// SavedDevices returns the kernel devices of the snapshots of a resource as marsd has stored them.
func SavedDevices(t *symlinktree.Snapshot, r symlinktree.Resource, node string) map[schema.SnapshotPart]schema.SnapshotIndex {
	saved := make(map[schema.SnapshotPart]schema.SnapshotIndex)
	for at := range schema.SnapshotDevice.Row.In(t.List(schema.MemberLocalDir.Of(r, node).Path)) {
		if index, ok := schema.SnapshotDevice.Of(r, node, at.Key).Lookup(t); ok {
			saved[schema.SnapshotPartOf(at.Key)] = index
		}
	}
	return saved
}
