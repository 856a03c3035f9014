package plan

import (
	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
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
	Attach    bool // the disk has to be open
	Pos       symlinktree.Replay
	PosOK     bool
	Synced    int64
	SyncPos   symlinktree.Replay
	SyncPosOK bool
	OtherDisk bool   // the disk is not in use; see DiskDiffers
	GiveUp    string // position of a damage whose loss the administrator accepts

	invalidating   bool          // see Decision.Invalidating
	otherVolumes   bool          // the volumes of the replica do not fit those of the resource
	syncPosBroken  bool          // the sync end cannot be read, so replay is not known to have reached it
	consistentSize int64         // see diskstate.ConsistentSize
	copied         schema.Source // progress of the unfinished resync
}

// ReadMemberState reads from the links what node has to do, and what it has.
func ReadMemberState(s *symlinktree.Snapshot, r symlinktree.Resource, node string) MemberState {
	state := member.Read(s, r, node)
	progress := state.Progress()
	disk := schema.Disk.Of(r, node).Get(s)
	invalidating := schema.Resyncing.Of(r, node).Get(s)
	return MemberState{
		Member:    disk != "",
		Disk:      disk,
		Size:      progress.Size,
		Primary:   schema.Primary.Of(r).Get(s),
		Attach:    schema.Attach.Of(r, node).Get(s) && !invalidating,
		Pos:       progress.Position.V,
		PosOK:     progress.Position.State == schema.Present,
		Synced:    progress.Copied,
		SyncPos:   progress.SyncPos.V,
		SyncPosOK: progress.SyncPos.State == schema.Present,
		OtherDisk: state.Has(member.OtherDisk),
		GiveUp:    schema.GiveUp.Of(r, node).Text(s),

		invalidating:   invalidating,
		otherVolumes:   diskstate.HasVolumes(s, r, node) && !diskstate.Layout(s, r, node).Reads(schema.Layout.Of(r).Get(s)),
		syncPosBroken:  progress.SyncPos.State == schema.Broken,
		consistentSize: state.ConsistentSize(),
		copied:         schema.SyncSource.Of(r, node).Get(s),
	}
}

// progress returns the fields from which the disk state follows. A caller may have changed them since they were read.
func (in *MemberState) progress() member.Progress {
	p := member.Progress{Copied: in.Synced, Size: in.Size}
	p.Position.V, p.SyncPos.V = in.Pos, in.SyncPos
	if in.PosOK {
		p.Position.State = schema.Present
	}
	switch {
	case in.SyncPosOK:
		p.SyncPos.State = schema.Present
	case in.syncPosBroken:
		p.SyncPos.State = schema.Broken
	}
	return p
}

// SyncEnd returns the sync end. It is valid if SyncPosOK.
func SyncEnd(in *MemberState) logfile.Position {
	return in.SyncPos.DirtyEnd()
}

// Consistent reports whether the disk is a state that the device has had: the initial sync or resync is complete, and
// replay has passed the sync end.
func (in *MemberState) Consistent() bool {
	return in.Size > 0 && in.progress().Disk() == member.Consistent
}

// Usable reports whether the member is a consistent replica of the resource, at least of the volumes that it has.
func (in *MemberState) Usable() bool {
	return !in.otherVolumes && (in.Consistent() || in.consistentSize > 0)
}

// AwaitingSyncEnd reports whether a resync was completed and replay has not reached the sync end yet. The device may
// have grown since.
func AwaitingSyncEnd(in *MemberState) bool {
	return in.SyncPosOK && in.progress().AwaitsSyncEnd()
}

// CopiedUpTo returns the position that the history of a source must contain, so that the data copied so far stays
// valid. false: any source will do.
func (in *MemberState) CopiedUpTo() (logfile.Position, bool) {
	switch {
	case in.Synced > 0 && AwaitingSyncEnd(in):
		return SyncEnd(in), true // complete, then the device has grown
	case in.copied.From != "":
		return in.copied.UpTo, true
	}
	return logfile.Position{}, false // nothing is copied, or the replica was consistent when the device grew
}

// DiskPosition returns the position of the disk, from the replay link.
func (in *MemberState) DiskPosition() logfile.Position {
	return in.Pos.Start()
}

// HasLeft reports whether host is a former member. Only a tombstone proves that: the link of a joining host may not
// have arrived yet.
func HasLeft(s *symlinktree.Snapshot, r symlinktree.Resource, host string) bool {
	return schema.Disk.Of(r, host).Read(s).Deleted
}

// SyncObstacle tells why a resync cannot run; empty if it can.
func SyncObstacle(s *symlinktree.Snapshot, r symlinktree.Resource, in MemberState, node string, alive map[string]bool) string {
	switch {
	case !schema.AllowSync.Of(r, node).Get(s) || in.invalidating:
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
