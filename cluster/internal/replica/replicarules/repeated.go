package replicarules

import (
	"slices"
	"strings"

	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/volumes/volumerules"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A command that has been carried out already succeeds when it is repeated: scripts run more than once.

// SameMember reports whether host is a member with the disks, device and size in a. An unconfirmed member does not count.
func SameMember(t status.Tree, r symlinktree.Resource, host string, a rules.Disk) bool {
	differs := func(d rules.Disk) bool { return !volumerules.HasDisk(t, r, host, d) }
	device := schema.Device.Of(r, host).Get(t)
	return !status.Unconfirmed(t, string(r), host) && device == a.Device && !differs(a) && !slices.ContainsFunc(a.Further, differs)
}

// ResourceCreated reports whether create-resource with these words has been carried out on host.
func ResourceCreated(t status.Tree, r symlinktree.Resource, host string, a rules.Disk) bool {
	last := schema.LastPrimary.Of(r).Get(t)
	return SameMember(t, r, host, a) && (last == host || len(status.Members(t, string(r))) == 1)
}

// JoinUnfinished reports whether a join-resource of an older release has ended before its last step, which opens the disk.
func JoinUnfinished(t status.Tree, r symlinktree.Resource, host string) bool {
	on := func(sw schema.Flag) bool { return sw.Of(r, host).Get(t) }
	return !on(schema.Attach) && on(schema.Connect) && on(schema.AllowSync) && on(schema.AllowReplay) &&
		schema.SyncStatus.Of(r, host).Is(t, 0)
}

// CreatedCluster reports whether create-cluster has been carried out on host, with this address if one is given.
func CreatedCluster(t status.Tree, host, ip string) bool {
	uuid := schema.UUID.Get(t)
	known, ok := t.Get(schema.Address.Of(host).Path)
	return strings.HasPrefix(uuid, host+"_") && ok && (ip == "" || ip == known)
}

// LeftCluster reports whether leave-cluster has been carried out for host.
func LeftCluster(t status.Tree, host, node string) bool {
	e, known := t.Entry(schema.Address.Of(host).Path)
	return (!known && host == node || e.IsDeleted()) && len(status.ResourcesOf(t, host)) == 0
}
