package rules

import (
	"fmt"
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// This file has the rules for a member that has consistent copies of the earlier volumes only: see diskstate.Lacks.

// checkUsable refuses to promote a host without a consistent copy of the volumes. With acceptLack it may lack the later
// volumes.
func checkUsable(t symlinktree.Reader, r symlinktree.Resource, host string, acceptLack bool) error {
	lacks := diskstate.Lacks(t, r, host)
	if len(lacks) == 0 {
		return CheckSynced(t, r, host)
	}
	if err := checkConfirmed(t, r, host); err != nil || acceptLack {
		return err
	}
	hint := fmt.Sprintf("wait until it is copied: marsadm view %s", r)
	if err := CheckAllDisks(t, r, host); err != nil {
		hint = refusal.Hint(err) + ", and wait until it is copied"
	}
	return refusal.WouldLoseData.New(fmt.Sprintf("%s; if the primary is lost, marsadm failover %s goes on without it "+
		"(with --force while the primary answers)", hint, r), "%s lacks the volume %s", host, deviceNames(r, lacks))
}

// waitsForDisk reports whether the resync of host has stopped at a volume for which it has no disk.
func waitsForDisk(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	lacks := diskstate.Lacks(t, r, host)
	return len(lacks) > 0 && diskstate.VolumeDisk(t, r, host, lacks[0]).Path == ""
}

// WithAllVolumes returns the members that have a consistent copy of each volume, except those in leaveOut.
func WithAllVolumes(t symlinktree.Reader, r symlinktree.Resource, leaveOut ...string) []string {
	return slices.DeleteFunc(status.Members(t, string(r)), func(m string) bool {
		return slices.Contains(leaveOut, m) || CheckSynced(t, r, m) != nil
	})
}

// LackText tells what becomes of the volumes that host lacks when it is promoted.
func LackText(r symlinktree.Resource, host string, lacks []volume.Volume) string {
	return fmt.Sprintf("%s lacks the volume %s, which leaves the resource; its disks on the other members stay as they are",
		host, deviceNames(r, lacks))
}

// VolumesDiffer reports whether the volumes of host may differ from those of primary in places that no log names: both
// have changed the volumes, or each has added one from its own disk.
func VolumesDiffer(t symlinktree.Reader, r symlinktree.Resource, host, primary string) bool {
	if !diskstate.HasVolumes(t, r, host) {
		return false
	}
	l := schema.Layout.Of(r).Get(t)
	synced := member.Read(t, r, host).Copied()
	if !diskstate.Layout(t, r, host).LeadsTo(l) {
		return true
	}
	return slices.ContainsFunc(l.Volumes(), func(v volume.Volume) bool {
		own := diskstate.VolumeDisk(t, r, host, v)
		syncedWithoutDisk := own.Path == "" && synced > v.Start
		addedOnBoth := own.Equal && diskstate.VolumeDisk(t, r, primary, v).Equal
		return syncedWithoutDisk || addedOnBoth
	})
}

// SeparateOrders tells that resources have no common write order.
func SeparateOrders(resources []string) string {
	return fmt.Sprintf("%s are separate resources with no common write order, so they can be at different points in time. "+
		"If one application uses them, make them volumes of one resource: marsadm add-volume %s NAME --from-resource %s",
		Words(resources), resources[0], resources[1])
}
