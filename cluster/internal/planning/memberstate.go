package planning

import (
	"mars/cluster/internal/model/growth"
	"mars/internal/format/position"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// MemberState is the part of a resource's links that tells one node what to do and what it has.
type MemberState struct {
	Member    bool
	Disk      string
	Size      int64 // of this replica; less than that of the device while the new part is being zeroed
	Primary   string
	Attach    bool
	Pos       symlinktree.Replay
	PosOK     bool
	Synced    int64
	SyncPos   symlinktree.Replay
	SyncPosOK bool
	OtherDisk bool   // the disk is not in use; see DiskDiffers
	GiveUp    string // position of a damage whose loss the administrator accepts
	more      details
}

// details is the part of a MemberState that only a Decision shows. Package plan makes the other fields public.
type details struct {
	Expelled                  bool // the node was removed from the cluster
	Sizes                     growth.Sizes
	HasVolumes                bool  // see growth.HasVolumes
	otherVolumes              bool  // the volumes of the replica do not fit those of the resource
	ConsistentSize            int64 // see growth.ConsistentSize
	FetchOn, ReplayOn, SyncOn bool
	Copied                    schema.Source // progress of the unfinished resync
	MaxNr                     int           // highest log number used
	Members                   []string
	Prefer                    []string // preferred sources of logs, most preferred first
}

// ReadMemberState reads from the links what node has to do, and what it has.
func ReadMemberState(s *symlinktree.Snapshot, r symlinktree.Resource, node string) MemberState {
	in := MemberState{
		Disk:      schema.Disk.Of(r, node).Get(s),
		Primary:   schema.Primary.Of(r).Get(s),
		Attach:    schema.Attach.Of(r, node).Get(s),
		Synced:    schema.SyncStatus.Of(r, node).Get(s),
		GiveUp:    schema.GiveUp.Of(r, node).Text(s),
		OtherDisk: schema.DiskDiffers.Of(r, node).Get(s).Differ != 0,
	}
	in.more = details{
		Sizes:    growth.Read(s, r, node),
		FetchOn:  schema.Connect.Of(r, node).Get(s),
		ReplayOn: schema.AllowReplay.Of(r, node).Get(s),
		SyncOn:   schema.AllowSync.Of(r, node).Get(s),
		Copied:   schema.SyncSource.Of(r, node).Get(s),
		Members:  symlinktree.Members(s, r),
		Prefer:   schema.PreferredSources.Of(r, node).Get(s),
		MaxNr:    int(schema.MaxNr.Of(r).Get(s)),
		Expelled: schema.Address.Of(node).Read(s).Deleted, // a missing link is no proof
	}
	in.Member, in.Size = in.Disk != "", in.more.Sizes.Replica
	in.more.HasVolumes = growth.HasVolumes(s, r, node)
	if in.more.HasVolumes {
		in.more.ConsistentSize = growth.ConsistentSize(s, r, node)
		in.more.otherVolumes = !growth.Layout(s, r, node).Reads(schema.Layout.Of(r).Get(s))
	}
	in.Pos, in.PosOK = schema.Replay.Of(r, node).Lookup(s)
	in.SyncPos, in.SyncPosOK = schema.SyncPos.Of(r, node).Lookup(s)
	return in
}

// SyncEnd returns the sync end. It is valid if SyncPosOK.
func SyncEnd(in *MemberState) logfile.Position {
	return position.End(in.SyncPos)
}

// Consistent reports whether the disk is a state that the device has had: the initial sync or resync is complete, and
// replay has passed the sync end.
func (in *MemberState) Consistent() bool {
	return in.Size > 0 && in.Synced >= in.Size && in.PosOK && !AwaitingSyncEnd(in)
}

// Usable reports whether the member is a consistent replica of the resource, at least of the volumes that it has.
func (in *MemberState) Usable() bool {
	return !in.more.otherVolumes && (in.Consistent() || in.more.ConsistentSize > 0)
}

// AwaitingSyncEnd reports whether a resync was completed and replay has not reached the sync end yet. The device may
// have grown since.
func AwaitingSyncEnd(in *MemberState) bool {
	end := in.SyncPos
	end.Min, end.Len = end.End(), 0
	return in.SyncPosOK && symlinktree.CompareReplay(in.Pos, end) < 0
}

// CopiedUpTo returns the position that the history of a source must contain, so that the data copied so far stays
// valid. false: any source will do.
func (in *MemberState) CopiedUpTo() (logfile.Position, bool) {
	switch {
	case in.Synced > 0 && AwaitingSyncEnd(in):
		return SyncEnd(in), true // complete, then the device has grown
	case in.more.Copied.From != "":
		return in.more.Copied.UpTo, true
	}
	return logfile.Position{}, false // nothing is copied, or the replica was consistent when the device grew
}

// DiskPosition returns the position of the disk, from the replay link.
func (in *MemberState) DiskPosition() logfile.Position {
	return position.Start(in.Pos)
}

// HasLeft reports whether host is a former member. Only a tombstone proves that: the link of a joining host may not
// have arrived yet.
func HasLeft(s *symlinktree.Snapshot, r symlinktree.Resource, host string) bool {
	return schema.Disk.Of(r, host).Read(s).Deleted
}

// SyncObstacle tells why a resync cannot run; empty if it can.
func SyncObstacle(s *symlinktree.Snapshot, r symlinktree.Resource, in MemberState, node string, alive map[string]bool) string {
	switch {
	case !in.more.SyncOn:
		return "paused"
	case in.Primary == "" || in.Primary == symlinktree.NoHost || in.Primary == node:
		return "no other node is designated primary"
	case !alive[in.Primary]:
		return in.Primary + " is unreachable"
	case !schema.IsPrimary.Of(r, in.Primary).Get(s):
		return in.Primary + " is not primary yet"
	case schema.IsEmergency.Of(r, in.Primary).Get(s):
		return in.Primary + " is in emergency mode"
	}
	return ""
}
