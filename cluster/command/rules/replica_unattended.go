package rules

import (
	"errors"
	"fmt"
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/loss"
	"mars/cluster/model/member"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// CheckUnattended returns why only an administrator may invalidate the replica of this node. copies is the tree with the
// members whose data count.
func CheckUnattended(c *status.Context, copies symlinktree.Reader) error {
	t, r := c.Tree, c.Resource()
	if err := CheckInvalidate(t, r, c.Node, false); err != nil {
		return err
	}
	if err := CheckUnprotected(t, r, c.Node, "resync by itself"); err != nil {
		return err
	}
	// Only after its resync can this member supply the sectors that the others have lost.
	step := loss.Step{Hosts: []string{c.Node}, Destroys: loss.Content &^ loss.BadBlocks}
	if !diskstate.Layout(t, r, c.Node).Reads(schema.Layout.Of(r).Get(t)) {
		step.Destroys |= loss.Snapshots | loss.RecoveryWindow
	}
	tooSmall := func(v volume.Volume) bool {
		size := DiskSizeOf(t, r, c.Node, v.Name)
		return diskstate.VolumeDisk(t, r, c.Node, v).Path != "" && size > 0 && size < v.Size
	}
	switch lost := loss.Of(copies, r, step, c.Real); {
	case HeldBack(t, r, c.Node):
		return errors.New("it is paused or delayed")
	case member.Read(t, r, c.Node).HasAny(member.Closed, member.DiskFails): // it can be a foreign disk
		return errors.New("its disk is not usable")
	case slices.ContainsFunc(schema.Layout.Of(r).Get(t).Volumes(), tooSmall):
		return errors.New("its disk is too small")
	case len(lost) > 0:
		return fmt.Errorf("it would lose %v", lost)
	}
	return nil
}

// HeldBack reports whether a switch or a delay keeps the copy of a member behind.
func HeldBack(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return schema.ReplayDelay.Of(r, host).Get(t) > 0 ||
		slices.ContainsFunc(CloseOrder, func(sw schema.Flag) bool { return !sw.Of(r, host).Get(t) })
}
