package diskstate

import (
	"slices"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// Layout returns the layout with which host has opened its disks; that of the resource if host has published none.
func Layout(t schema.Reader, r symlinktree.Resource, host string) volume.Layout {
	if ReplicaSize(t, r, host) > 0 {
		return schema.ReplicaLayout.Of(r, host).Get(t)
	}
	return schema.Layout.Of(r).Get(t)
}

// HasVolumes reports whether the resource, or the replica of host, has or had further volumes.
func HasVolumes(t schema.Reader, r symlinktree.Resource, host string) bool {
	return !schema.Layout.Of(r).Get(t).IsPlain() || !Layout(t, r, host).IsPlain()
}

// VolumeDisk returns the disk of host for a volume. Its path is "" if host has none.
func VolumeDisk(t schema.Reader, r symlinktree.Resource, host string, v volume.Volume) schema.DiskOfVolume {
	if v.Name == volume.First {
		return schema.DiskOfVolume{Path: schema.Disk.Of(r, host).Get(t)}
	}
	if d := schema.VolumeDisk.Of(r, host, v.Name).Get(t); d.Start == v.Start {
		return d
	}
	return schema.DiskOfVolume{}
}

// ConsistentSize returns the address before which host has whole and consistent volumes, whatever it lacks of later
// ones. It is 0 if there is none, and for a resource that has never had a further volume.
func ConsistentSize(t schema.Reader, r symlinktree.Resource, host string) int64 {
	if !HasVolumes(t, r, host) {
		return 0
	}
	synced := schema.SyncStatus.Of(r, host).Get(t)
	size := synced
	if SyncUnfinished(t, r, host) {
		before := schema.ConsistentSize.Of(r, host).Read(t)
		size = before.V
		if size > synced || schema.SkipCheck.Of(r, host).Read(t).Stamp > before.Stamp {
			return 0
		}
	}
	if !Layout(t, r, host).Whole(size) {
		return 0
	}
	return size
}

// SyncUnfinished reports whether host copies, or its replay has not reached the end of its last resync.
func SyncUnfinished(t schema.Reader, r symlinktree.Resource, host string) bool {
	at, known := schema.Replay.Of(r, host).Lookup(t)
	end, ends := schema.SyncPos.Of(r, host).Lookup(t)
	end.Min, end.Len = end.End(), 0
	// A crash after the last step of a resync can leave its source behind, and so does fake-sync.
	copies := schema.SyncSource.Of(r, host).Exists(t) && schema.SyncStatus.Of(r, host).Get(t) < Layout(t, r, host).Size()
	return !known || copies || (ends && value.CompareReplay(at, end) < 0)
}

// Lacks returns the volumes that host has no consistent copy of, although it has the earlier ones. These include a
// removed volume until the replay of host has reached its removal, and a new one that host will have to copy. It returns
// nil if host has all, and if it has none.
func Lacks(t schema.Reader, r symlinktree.Resource, host string) (list []volume.Volume) {
	size, own := ConsistentSize(t, r, host), Layout(t, r, host)
	if size == 0 {
		return nil
	}
	for _, v := range append(schema.Layout.Of(r).Get(t).Volumes(), own.Volumes()...) {
		has, ok := own.Find(v.Name)
		listed := slices.ContainsFunc(list, func(o volume.Volume) bool { return o.Name == v.Name })
		prepared := len(list) == 0 && !ok && size >= own.Size() && VolumeDisk(t, r, host, v).Equal && ReadSizes(t, r, host).ByLog
		if !listed && !prepared && (!ok || has.Start != v.Start || v.Start >= size) {
			list = append(list, v)
		}
	}
	return list
}

// LacksAtPosition returns the volumes that host lacks, except those that are added after its position.
func LacksAtPosition(t schema.Reader, r symlinktree.Resource, host string) []volume.Volume {
	list := Lacks(t, r, host)
	if len(list) == 0 {
		return nil
	}
	end := ReadSizes(t, r, host).Replica
	return slices.DeleteFunc(list, func(v volume.Volume) bool { return v.Start >= end })
}

// growthEnd returns the address up to which a layout, from has on, only continues volumes that begin before.
func growthEnd(l volume.Layout, has int64) int64 {
	for p := range l.Pieces(has, l.Size()) {
		if v, _ := l.Find(p.Volume); p.Hole || v.Start >= has {
			return p.Addr
		}
	}
	return max(has, l.Size())
}
