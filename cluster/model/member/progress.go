package member

import (
	"fmt"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// DiskState tells whether the disk of a member is a state that the device has had.
type DiskState int

// The disk states, in the order in which a new replica passes them.
const (
	Copying      DiskState = iota // the initial sync or a resync has not copied everything
	Replaying                     // all is copied, but replay has not reached the sync end
	Unpositioned                  // nothing is left to copy, but no link tells which writes the disk has
	Consistent
)

// Progress has the links from which the disk state follows.
type Progress struct {
	Copied int64 // the address up to which the disk is synced
	Size   int64 // the address that Copied has to reach
	// Position is the link replay, and SyncPos the link syncpos. They are valid if they are present.
	Position, SyncPos schema.Value[symlinktree.Replay]
}

func readProgress(t schema.Reader, r symlinktree.Resource, host string) Progress {
	return Progress{
		Copied:   schema.SyncStatus.Of(r, host).Get(t),
		Size:     diskstate.ReadSizes(t, r, host).Replica,
		Position: schema.Replay.Of(r, host).Read(t),
		SyncPos:  schema.SyncPos.Of(r, host).Read(t),
	}
}

// Disk is the only definition of a consistent disk.
func (p Progress) Disk() DiskState {
	switch {
	case p.Copied < p.Size:
		return Copying
	case p.AwaitsSyncEnd():
		return Replaying
	case p.Position.State != schema.Present:
		return Unpositioned
	}
	return Consistent
}

// SyncEnd returns the position that replay has to reach after a resync, because the copied blocks can be that new. ok
// is false if there is no such position, or its link is broken.
func (p Progress) SyncEnd() (end symlinktree.Replay, ok bool) {
	end = p.SyncPos.V
	end.Min = end.End()
	end.Len = 0
	return end, p.SyncPos.State == schema.Present
}

// AwaitsSyncEnd reports whether replay is not known to have reached the sync end. The device may have grown since that
// resync, so there can be more to copy, too.
func (p Progress) AwaitsSyncEnd() bool {
	end, ok := p.SyncEnd()
	if !ok {
		return p.SyncPos.State == schema.Broken
	}
	return p.Position.State != schema.Present || symlinktree.CompareReplay(p.Position.V, end) < 0
}

// unfinished returns what the resync of host still has to do; nil if it has finished.
func (p Progress) unfinished(host string) error {
	end, readable := p.SyncEnd()
	switch disk := p.Disk(); {
	case disk == Copying:
		return fmt.Errorf("%s has not finished syncing (%d of %d bytes)", host, p.Copied, p.Size)
	case disk == Replaying && !readable:
		return fmt.Errorf("the sync end of %s cannot be read: %w", host, p.SyncPos.Err)
	case disk == Replaying:
		return fmt.Errorf("the disk of %s is not consistent yet: replay is at %s, and has to reach the sync end %s",
			host, p.Position.Text, end)
	}
	return nil
}
