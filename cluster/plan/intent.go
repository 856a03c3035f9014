package plan

import (
	"mars/cluster/internal/verify/verifystate"
	"mars/cluster/internal/volumes/growth"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Intent is the part of a resource's links that tells one node what to do and what it has.
type Intent struct {
	Member                        bool
	expelled                      bool // the node was removed from the cluster
	Disk                          string
	Size                          int64 // of this replica; less than that of the device while the new part is being zeroed
	sizes                         growth.Sizes
	hasVolumes                    bool  // see growth.HasVolumes
	otherVolumes                  bool  // the volumes of the replica do not fit those of the resource
	consistentSize                int64 // see growth.ConsistentSize
	Primary                       string
	Attach, fetchOn, replay, sync bool
	Pos                           symlinktree.Replay
	PosOK                         bool
	Synced                        int64
	SyncPos                       symlinktree.Replay
	SyncPosOK                     bool
	copied                        schema.Source // progress of the unfinished full sync
	OtherDisk                     bool          // the disk is not in use; see DiskDiffers
	GiveUp                        string        // position of a damage whose loss the administrator accepts
	maxNr                         int           // highest log number used
	members                       []string
	prefer                        []string // preferred sources of logs, most preferred first
}

// ReadIntent reads the intent for node.
func ReadIntent(s *symlinktree.Snapshot, r symlinktree.Resource, node string) Intent {
	in := Intent{
		Disk:    schema.Disk.Of(r, node).Get(s),
		sizes:   growth.Read(s, r, node),
		Primary: schema.Primary.Of(r).Get(s),
		Attach:  schema.Attach.Of(r, node).Get(s),
		fetchOn: schema.Connect.Of(r, node).Get(s),
		replay:  schema.AllowReplay.Of(r, node).Get(s),
		sync:    schema.AllowSync.Of(r, node).Get(s),
		Synced:  schema.SyncStatus.Of(r, node).Get(s),
		copied:  schema.SyncSource.Of(r, node).Get(s),
		GiveUp:  schema.GiveUp.Of(r, node).Text(s),
		members: symlinktree.Members(s, r),
		prefer:  schema.PreferredSources.Of(r, node).Get(s),
		maxNr:   int(schema.MaxNr.Of(r).Get(s)),

		OtherDisk: schema.DiskDiffers.Of(r, node).Get(s).Differ != 0,
		expelled:  schema.Address.Of(node).Read(s).Deleted, // a missing link is no proof
	}
	in.Member, in.Size = in.Disk != "", in.sizes.Replica
	if in.hasVolumes = growth.HasVolumes(s, r, node); in.hasVolumes {
		in.consistentSize = growth.ConsistentSize(s, r, node)
		in.otherVolumes = !growth.Layout(s, r, node).Reads(schema.Layout.Of(r).Get(s))
	}
	in.Pos, in.PosOK = schema.Replay.Of(r, node).Lookup(s)
	in.SyncPos, in.SyncPosOK = schema.SyncPos.Of(r, node).Lookup(s)
	return in
}

// syncEnd returns the sync end. It is valid if SyncPosOK.
func (in *Intent) syncEnd() logfile.Position {
	return logfile.Position{Log: logfile.Name{Seq: in.SyncPos.Seq, Host: in.SyncPos.Origin}, Offset: in.SyncPos.End()}
}

// Consistent reports whether the disk is a state that the device has had: the full sync is complete, and replay has
// passed the sync end.
func (in *Intent) Consistent() bool {
	return in.Size > 0 && in.Synced >= in.Size && in.PosOK && !in.awaitingSyncEnd()
}

// Usable reports whether the member is a consistent replica of the resource, at least of the volumes that it has.
func (in *Intent) Usable() bool {
	return !in.otherVolumes && (in.Consistent() || in.consistentSize > 0)
}

// awaitingSyncEnd reports whether a full sync was completed and replay has not reached the sync end yet. The device may
// have grown since.
func (in *Intent) awaitingSyncEnd() bool {
	end := in.SyncPos
	end.Min, end.Len = end.End(), 0
	return in.SyncPosOK && symlinktree.CompareReplay(in.Pos, end) < 0
}

// CopiedUpTo returns the position that the history of a source must contain, so that the data copied so far stays
// valid. false: any source will do.
func (in *Intent) CopiedUpTo() (logfile.Position, bool) {
	switch {
	case in.Synced > 0 && in.awaitingSyncEnd():
		return in.syncEnd(), true // complete, then the device has grown
	case in.copied.From != "":
		return in.copied.UpTo, true
	}
	return logfile.Position{}, false // nothing is copied, or the replica was consistent when the device grew
}

// DiskPosition returns the position of the disk, from the replay link.
func (in *Intent) DiskPosition() logfile.Position {
	return logfile.Position{Log: logfile.Name{Seq: in.Pos.Seq, Host: in.Pos.Origin}, Offset: in.Pos.Min}
}

// HasLeft reports whether host is a former member. Only a tombstone proves that: the link of a joining host may not
// have arrived yet.
func HasLeft(s *symlinktree.Snapshot, r symlinktree.Resource, host string) bool {
	return schema.Disk.Of(r, host).Read(s).Deleted
}

// FirstSeq returns the number of the first log of the replica of node. Its version link for the log before was copied
// from the primary and has to stay. A logfile with a lower number can be left from an earlier membership and is
// ignored.
func FirstSeq(s *symlinktree.Snapshot, r symlinktree.Resource, node string) int {
	return schema.SkipCheck.Of(r, node).Get(s).Seq
}

// NameOf returns the log that a version link describes.
func NameOf(v symlinktree.Version) logfile.Name { return logfile.Name{Seq: v.Seq, Host: v.Origin} }

// Leftovers returns the links of node that have no meaning after it has left the resource. Only a tombstone proves that
// it has left. Its version links stay while the resource has members: these need them to relate the node's logs.
func Leftovers(s *symlinktree.Snapshot, r symlinktree.Resource, node string) (list []string) {
	if !HasLeft(s, r, node) || schema.Device.Of(r, node).Exists(s) {
		return nil
	}
	for _, e := range s.List(schema.StatusDir.Of(r, node).Path) {
		list = append(list, e.Path)
	}
	// A transition that was running when the tombstone arrived can have published more links.
	verdicts := verifystate.Obsolete(s, r, node)
	if schema.Size.Of(r).Read(s).Deleted {
		verdicts = []string{schema.Verified.Of(r, node).Path, schema.Differed.Of(r, node).Path}
	}
	for _, path := range append([]string{
		schema.Replay.Of(r, node).Path, schema.DiskSize.Of(r, node).Path, schema.SyncStatus.Of(r, node).Path,
		schema.SyncPos.Of(r, node).Path, schema.VerifyStatus.Of(r, node).Path, schema.SyncSource.Of(r, node).Path,
	}, verdicts...) {
		if _, ok := s.Get(path); ok {
			list = append(list, path)
		}
	}
	if len(symlinktree.Members(s, r)) > 0 {
		return list
	}
	for _, e := range s.List(r.Dir()) {
		if at, ok := schema.Version.Match(e.Path); ok && at.Host == node {
			list = append(list, e.Path)
		}
	}
	return list
}
