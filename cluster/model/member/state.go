package member

import (
	"cmp"
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/symlinktree"
)

// State is what is known about one member of a resource.
type State struct {
	Host string
	res  *Resource
	// given has the defects about which the caller knows more than the links, and present those of them that it has.
	given, present defectSet
}

// Progress returns how far the disk is synced and replayed.
func (s State) Progress() Progress { return readProgress(s.res.tree, s.res.name, s.Host) }

// SyncCursor returns the link that tells up to which address the disk is synced. Its stamp dates the last progress.
func (s State) SyncCursor() schema.Value[int64] {
	return schema.SyncStatus.Of(s.res.name, s.Host).Read(s.res.tree)
}

// Copied returns the address up to which the disk is synced.
func (s State) Copied() int64 { return s.SyncCursor().V }

// Invalidated reports whether a resync is to begin at the first address. A missing or broken link requests none.
func (s State) Invalidated() bool {
	cursor := s.SyncCursor()
	return cursor.State == schema.Present && cursor.V == 0
}

// Disk returns the disk state.
func (s State) Disk() DiskState { return s.Progress().Disk() }

// Synced reports whether the last resync has finished: all is copied, and replay has reached the sync end.
func (s State) Synced() bool { return s.Disk() > Replaying }

// Unsynced returns what the last resync still has to do; nil if it has finished.
func (s State) Unsynced() error { return s.Progress().unfinished(s.Host) }

// ConsistentSize returns the address before which the member has whole and consistent volumes, while it copies later
// ones. It is 0 if there is none, and for a resource that has never had a further volume.
func (s State) ConsistentSize() int64 {
	return diskstate.ConsistentSize(s.res.tree, s.res.name, s.Host)
}

// HasContent reports whether the member has a consistent copy of at least its first volume.
func (s State) HasContent() bool { return s.Synced() || s.ConsistentSize() > 0 }

// LackingVolumes returns the volumes without which the member would be promoted; nil if it has all, or none.
func (s State) LackingVolumes() []volume.Volume {
	return diskstate.Lacks(s.res.tree, s.res.name, s.Host)
}

// Replication returns the relation of the member's history to that of the primary.
func (s State) Replication() history.Kind {
	return s.res.readHistory().Relate(s.Host, s.res.reference()).Kind
}

// Verdict returns what the last scrub has found about the copy.
func (s State) Verdict() schema.VerifyVerdict { return s.res.readVerdicts()[s.Host] }

// OwnVerdict is Verdict as the scrub has published it, even if the copy from which this one differed is gone. It tells
// which scrub has covered the member, and what became of backups that were made from its disk.
func (s State) OwnVerdict() schema.VerifyVerdict {
	return schema.Verified.Of(s.res.name, s.Host).Get(s.res.tree)
}

// WrongIn reports whether a scrub has found wrong content that can lie in a range.
func (s State) WrongIn(r extent.Range) bool {
	return s.Has(WrongContent) && verifystate.Touches(s.Verdict().Defect, r)
}

// Difference returns how a foreign disk differs from the one that the member has written. ok is false if marsd has
// never compared them.
func (s State) Difference() (d schema.Difference, ok bool) {
	return schema.DiskDiffers.Of(s.res.name, s.Host).Lookup(s.res.tree)
}

// UnconfirmedSince returns when the link was written that makes the member Unconfirmed.
func (s State) UnconfirmedSince() symlinktree.Stamp {
	return schema.Unconfirmed.Of(s.res.name, s.Host).Read(s.res.tree).Stamp
}

// DiskError returns the last error of the open disk that no administrator has acknowledged; "" if there is none.
func (s State) DiskError() string {
	if !s.is(schema.IsAttached) {
		return ""
	}
	m := s.message(message.KeyDisk)
	return cmp.Or(m.Reason.Arg(message.Cause), m.Text)
}

// DiskMessage returns the message that tells why the disk fails or is not open.
func (s State) DiskMessage() message.Published {
	return cmp.Or(s.message(message.KeyDisk), s.message("err-attach"), s.message("err-transition"))
}

// RefusedLog returns why replay has refused a log; "" if it has not.
func (s State) RefusedLog() string {
	v := message.Of(s.res.name, s.Host).Read(s.res.tree, message.KeyRefused)
	if v.State == schema.Broken {
		return v.Text
	}
	return v.V.Text
}

// diverged reports whether the member is on another branch than the primary. Without a primary, no branch is known to
// be the right one.
func (s State) diverged() bool {
	if s.res.reference() != "" {
		return s.Replication() == history.Diverged
	}
	h := s.res.readHistory()
	return slices.ContainsFunc(h.Hosts(), func(other string) bool { return h.Relate(s.Host, other).Kind == history.Diverged })
}

func (s State) is(flag schema.Flag) bool { return flag.Of(s.res.name, s.Host).Get(s.res.tree) }

func (s State) message(key string) message.Published {
	return message.Of(s.res.name, s.Host).Get(s.res.tree, key)
}
