package rules

import (
	"fmt"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// CheckSnapshot refuses unless host can take a snapshot with this name, of the present or of an earlier point in time.
// marsd checks the same with its own state.
func CheckSnapshot(t symlinktree.Reader, r symlinktree.Resource, host, name string, fromWindow bool) error {
	if old, exists := schema.Snapshot.Of(r, host, name).Lookup(t); exists {
		return SnapshotExists(r, name, old.Why)
	}
	partial := len(diskstate.LacksAtPosition(t, r, host)) > 0 && !status.Unconfirmed(t, string(r), host)
	if (fromWindow || partial) && schema.Attach.Of(r, host).Get(t) {
		return CheckComplete(t, r)
	}
	return CheckDiskHasPosition(t, r, host)
}

// CheckDiskHasPosition refuses unless the disk of host is open and has the content of a log position.
func CheckDiskHasPosition(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	lacks := diskstate.LacksAtPosition(t, r, host)
	switch why := fmt.Sprintf("marsadm why %s", r); {
	case !schema.Attach.Of(r, host).Get(t):
		return refusal.New(fmt.Sprintf("marsadm up %s", r), "the disk is detached")
	case status.Unconfirmed(t, string(r), host):
		return refusal.New(why, "the disk is not known to be a replica")
	case len(lacks) > 0:
		return refusal.New(why, "%s lacks the volume %s", host, deviceNames(r, lacks))
	case NeedsSync(t, r, host):
		return refusal.New(why, "the disk is not consistent: its initial sync or resync has not finished")
	case schema.IsEmergency.Of(r, host).Get(t):
		return refusal.New(why, "%s is in emergency mode, so its disk has no log position", host)
	}
	return CheckComplete(t, r)
}

// CheckComplete refuses a clone or a restore that lacks a part of its content.
func CheckComplete(t symlinktree.Reader, r symlinktree.Resource) error {
	if order, incomplete := schema.CloneOf(t, r); incomplete {
		return refusal.New(fmt.Sprintf("marsadm why %s", r), "it is %s", order.Describe())
	}
	return nil
}

// SnapshotExists returns the refusal of a name that is taken. ended is why that snapshot is no longer valid, if so.
func SnapshotExists(r symlinktree.Resource, name, ended string) error {
	hint := fmt.Sprintf("choose another name, or: marsadm snapshot-delete %s %s", r, name)
	if ended != "" {
		return refusal.Exists.New(hint, "snapshot %s exists already, although it has ended: %s", name, ended)
	}
	return refusal.Exists.New("choose another name for another point in time", "snapshot %s exists already", name)
}
