package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// CheckResize returns the new size of a volume, or refuses. wanted is 0 for the largest possible size.
func CheckResize(t symlinktree.Reader, r symlinktree.Resource, host, name string, wanted int64) (int64, error) {
	if !schema.IsPrimary.Of(r, host).Get(t) {
		p := schema.Primary.Of(r).Get(t)
		return 0, refusal.New("run it there", "only the actual primary can enlarge it; designated primary: %s", OrMissing(p))
	}
	if s := awaitedSplit(t, r); s.Found {
		return 0, refusal.New("resolve it first", "split brain between %s and %s", s.Host1, s.Host2)
	}
	v, err := FindVolume(t, r, name)
	if err != nil {
		return 0, err
	}
	if err := checkGrowable(t, r, host, name); err != nil {
		return 0, err
	}
	now, possible := v.Size, DiskSizeOf(t, r, host, name)
	for _, m := range pool.AwaitedMembers(t, r) {
		possible = min(possible, DiskSizeOf(t, r, m, name))
	}
	possible = possible / PageSize * PageSize
	wanted = cmp.Or(wanted, possible)
	switch {
	case possible == 0:
		return 0, refusal.New("marsadm up on every member, then marsadm wait-cluster",
			"the disk size of a member is not known (no actsize link): %s", DisksBelow(t, r, name, PageSize))
	case wanted > possible:
		return 0, refusal.New("enlarge the disks of all members first",
			"size %d is more than the smallest disk holds (%d): %s", wanted, possible, DisksBelow(t, r, name, wanted))
	case wanted < now && wanted == possible:
		return 0, refusal.New("enlarge the disks of all members first", "size %d is less than the present %d: %s",
			wanted, now, DisksBelow(t, r, name, now))
	case wanted < now:
		return 0, refusal.New("a resource can only grow", "size %d is less than the present %d", wanted, now)
	}
	return wanted, CheckLayoutText(schema.Layout.Of(r).Get(t).Grow(name, wanted))
}

// DisksBelow names the disks of a volume that hold less than size bytes, or whose size is not known.
func DisksBelow(t symlinktree.Reader, r symlinktree.Resource, name string, size int64) string {
	v, _ := schema.Layout.Of(r).Get(t).Find(name)
	var list []string
	for _, m := range pool.AwaitedMembers(t, r) {
		if DiskSizeOf(t, r, m, name) < size {
			text := diskstate.VolumeDisk(t, r, m, v).Path + " on " + m
			if !schema.IsAttached.Of(r, m).Get(t) {
				text += " (by its last known size: marsd there has to run and attach it first)"
			}
			list = append(list, text)
		}
	}
	return strings.Join(list, ", ")
}

// CompleteReplicas returns the members other than host that have a complete copy.
func CompleteReplicas(t symlinktree.Reader, r symlinktree.Resource, host string) []string {
	return slices.DeleteFunc(status.Members(t, string(r)), func(m string) bool { return m == host || NeedsSync(t, r, m) })
}

// PlanResizeKeeping returns the changes that enlarge the device with the content that the disk of host has, in this
// order. at is the present time.
func PlanResizeKeeping(t symlinktree.Reader, r symlinktree.Resource, host string, size int64, at symlinktree.Stamp) []change.Op {
	batch, now := DeleteAll(t, schema.GrowTo.Of(r).Path), diskstate.ReadSizes(t, r, host).Device
	if schema.GrownByZeroes.Of(r).Get(t).To > now { // another primary was about to enlarge the device
		batch = append(batch, change.Delete(schema.GrownByZeroes.Of(r).Path))
	}
	// Members that have got the new part in another way, on the other side of a split brain, compare it.
	faked := diskstate.DeclareSize(schema.Faked.Of(r, host).Get(t), now)
	return append(batch, change.SetAt(schema.Faked.Of(r, host).Path, faked.String(), at),
		change.Set(schema.SyncStatus.Of(r, host).To(size)), change.Set(schema.Size.Of(r).To(size)))
}

// MissingSize describes why host does not have the size of the device yet, although its replica is complete; empty if it
// has.
func MissingSize(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	if s := diskstate.ReadSizes(t, r, host); s.Replica < s.Device && s.ZeroTo == 0 {
		return host + " gets the new volumes when its replay has reached their addition"
	} else if s.Replica < s.Device {
		return fmt.Sprintf("%s has %d of the %d bytes of the device until it has zeroed the new part of its disk",
			host, s.Replica, s.Device)
	}
	return ""
}
