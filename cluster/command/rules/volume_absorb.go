package rules

import (
	"cmp"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/history"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file has the rules by which a resource becomes a volume of another one without a copy.

// CheckAbsorb refuses unless the resource other can become a volume. Whether its disks are equal is left to Unequal.
func CheckAbsorb(t symlinktree.Reader, in LayoutInput, other symlinktree.Resource) error {
	for _, r := range []symlinktree.Resource{in.Res, other} {
		if order, incomplete := schema.CloneOf(t, r); incomplete {
			return refusal.New(fmt.Sprintf("marsadm why %s", r), "%s is %s", r, order.Describe())
		}
	}
	members := status.Members(t, string(in.Res))
	switch theirs := status.Members(t, string(other)); {
	case !slices.Equal(members, theirs):
		return refusal.New("join or leave until both have the same", "its members are %s, but those of %s are %s",
			Words(members), other, Words(theirs))
	case !schema.Layout.Of(other).Get(t).IsPlain():
		return refusal.New(fmt.Sprintf("make %s a volume of %s instead, or add the disks one by one", in.Res, other),
			"%s has or had further volumes itself", other)
	case OldPrimary(t, other) != in.Host:
		return refusal.New(fmt.Sprintf("marsadm primary %s", other), "%s is not the primary of %s", in.Host, other)
	}
	if err := checkSteady(t, other, in.Host); err != nil {
		return err
	}
	if err := checkRunning(t, other, exclusion.RemoveVolume, nil); err != nil {
		return err
	}
	for _, m := range members {
		if slices.Contains(in.Silent, m) {
			return refusal.New("bring it back; no --force overrides this", "%s does not answer", m)
		}
		const move = "let other nodes move its disks"
		if err := CheckUnprotected(t, in.Res, m, move); err != nil {
			return err
		}
		if err := CheckUnprotected(t, other, m, move); err != nil {
			return err
		}
		if err := checkReady(t, in.Res, in.Host, m); err != nil {
			return err
		}
		if err := checkReady(t, other, in.Host, m); err != nil {
			return err
		}
		if err := checkNoRecoveryWindow(t, other, m, in.Force); err != nil {
			return err
		}
	}
	_, err := NewLayout(t, in.Res, in.Name, schema.Size.Of(other).Get(t))
	return err
}

// checkReady refuses unless the device of member is closed, and its replica is consistent and can catch up with primary.
func checkReady(t symlinktree.Reader, r symlinktree.Resource, primary, member string) error {
	why := fmt.Sprintf("marsadm why %s", r)
	if err := CheckNoAttachment(t, r); err != nil {
		return err
	}
	if n := schema.OpenCount.Of(r, member).Get(t); n > 0 {
		return refusal.InUse.New("umount it, disconnect its clients", "the device of %s is in use on %s (open-count %d)", r, member, n)
	}
	if CheckSynced(t, r, member) != nil || status.OtherDisk(t, string(r), member) || DiskFails(t, r, member) {
		return refusal.New(why, "the replica of %s on %s is not consistent", r, member)
	}
	if _, err := CheckPositions(t, r, primary, member); err != nil {
		return refusal.New(cmp.Or(refusal.Hint(err), why), "%s cannot catch up with %s: %v", member, r, err)
	}
	behind := history.Read(t, r).Relate(member, primary).Kind != history.Equal
	for _, sw := range []schema.Flag{schema.Attach, schema.Connect, schema.AllowReplay} {
		if behind && !sw.Of(r, member).Get(t) {
			return refusal.New(fmt.Sprintf("on %s: marsadm up %s", member, r),
				"%s has not caught up with %s, and its switch %s is off", member, r, sw.Row.Name())
		}
	}
	return nil
}

// checkNoRecoveryWindow refuses to delete snapshots or a recovery window together with their resource, unless forced.
// It always refuses while a snapshot is in use.
func checkNoRecoveryWindow(t symlinktree.Reader, r symlinktree.Resource, host string, force bool) error {
	switch names, used := LiveSnapshots(t, r, host); {
	case used != "":
		return refusal.InUse.New("close it", "%s: %s", r, used)
	case !force && (len(names) > 0 || schema.Retained.Of(r, host).Exists(t)):
		return refusal.WouldLoseData.New("--force deletes them",
			"%s has snapshots or a recovery window of %s, which would be deleted with that resource", host, r)
	}
	return nil
}

// Behind describes a member that has not replayed all that primary has published; "" if there is none.
func Behind(t symlinktree.Reader, r symlinktree.Resource, primary string) (missing string, err error) {
	for _, m := range status.Members(t, string(r)) {
		if missing, err = CheckPositions(t, r, primary, m); missing != "" || err != nil {
			break
		}
	}
	return missing, err
}

// Unequal describes why the disks of a resource may differ; "" if the last primary has been demoted, and each disk has
// all of its log.
func Unequal(t symlinktree.Reader, r symlinktree.Resource, last string) (missing string, err error) {
	end, _ := history.Read(t, r).Stands(last)
	for _, m := range status.Members(t, string(r)) {
		at, known := schema.Replay.Of(r, m).Lookup(t)
		switch {
		case schema.IsPrimary.Of(r, m).Get(t):
			return m + " still is primary", nil
		case !known || at.Len > 0 || at.Seq != end.Log.Seq || at.Min != end.Offset:
			return m + " has not written all of the log to its disk", nil
		}
	}
	return Behind(t, r, last)
}

// PlanHandDisksOver gives the disks of other to the new volume, and then removes all memberships of other. The link
// size of other stays, so that an interrupted command can continue.
func PlanHandDisksOver(t symlinktree.Reader, in LayoutInput, other symlinktree.Resource) (give, end []change.Op) {
	block := cmp.Or(schema.BlockSize.Of(other).Get(t), symlinktree.DefaultBlockSize)
	give = []change.Op{change.Set(schema.VolumeBlockSize.Of(in.Res, in.Name).To(block))}
	end = []change.Op{change.Set(schema.Deleted.Of(other).To(schema.DeletedWithoutID))}
	for _, m := range status.Members(t, string(other)) {
		disk := schema.Disk.Of(other, m)
		give, end = append(give, PlanEqualDisk(t, in.Res, m, in.Name, disk.Get(t))), append(end, change.Delete(disk.Path))
	}
	return give, end
}

// HandedOver reports whether an earlier command has given the disks of other to the volume, and has begun to delete other.
func HandedOver(t symlinktree.Reader, in LayoutInput, other symlinktree.Resource) bool {
	deleted, disk := schema.Deleted.Of(other).Read(t), schema.VolumeDisk.Of(in.Res, in.Host, in.Name).Get(t)
	size := schema.Size.Of(other).Read(t)
	return deleted.State == schema.Present && (size.State != schema.Present || deleted.Stamp > size.Stamp) && disk.Equal
}

// PlanResumeAbsorb returns the links of PlanHandDisksOver for the present end of the resource, which may have grown since.
// It refuses if a disk has got another use.
func PlanResumeAbsorb(t symlinktree.Reader, in LayoutInput, other symlinktree.Resource) (batch []change.Op, err error) {
	for _, m := range status.Members(t, string(in.Res)) {
		disk := schema.VolumeDisk.Of(in.Res, m, in.Name).Get(t)
		if !disk.Equal {
			continue // it has joined since
		}
		for _, u := range OtherDisks(t, in.Res, m, in.Name) {
			if u.Path == disk.Path && u.Res != other {
				return nil, u.Refusal(disk.Path + " of " + m)
			}
		}
		if m == in.Host || disk.Start != schema.Size.Of(in.Res).Get(t) { // another member has to run for a change
			batch = append(batch, PlanEqualDisk(t, in.Res, m, in.Name, disk.Path))
		}
	}
	return batch, nil
}
