package rules

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A command that has been carried out already succeeds when it is repeated: scripts run more than once.

// SameMember reports whether host is a member with the disks, device and size in a. An unconfirmed member does not count.
func SameMember(t status.Tree, r symlinktree.Resource, host string, a Disk) bool {
	differs := func(d Disk) bool { return !HasDisk(t, r, host, d) }
	device := schema.Device.Of(r, host).Get(t)
	return !status.Unconfirmed(t, string(r), host) && device == a.Device && !differs(a) && !slices.ContainsFunc(a.Further, differs)
}

// ResourceCreated reports whether create-resource with these words has been carried out on host.
func ResourceCreated(t status.Tree, r symlinktree.Resource, host string, a Disk) bool {
	last := schema.LastPrimary.Of(r).Get(t)
	return SameMember(t, r, host, a) && (last == host || len(status.Members(t, string(r))) == 1)
}

// JoinUnfinished reports whether a join-resource of host has ended before its last step, which opens the disk.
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

// JoinedCluster reports whether join-cluster with this peer has been carried out.
func JoinedCluster(t status.Tree, in JoinInput) bool {
	uuid := schema.UUID.Get(t)
	ip, known := t.Get(schema.Address.Of(in.Peer).Path)
	return uuid != "" && uuid != symlinktree.AnyUUID && in.Peer != in.Host && known &&
		(in.PeerIP == "" || in.PeerIP == ip) && schema.Address.Of(in.Host).Exists(t)
}

// LeftCluster reports whether leave-cluster has been carried out for host.
func LeftCluster(t status.Tree, host, node string) bool {
	e, known := t.Entry(schema.Address.Of(host).Path)
	return (!known && host == node || e.IsDeleted()) && len(status.ResourcesOf(t, host)) == 0
}

// Deleted reports whether there was a resource of that name. Its highest log number is kept.
func Deleted(t status.Tree, res string) bool {
	return !Exists(t, res) && schema.MaxNr.Of(symlinktree.Resource(res)).Exists(t)
}

// AlreadyEnded returns why leave-resource, delete-resource or deactivate-guest has nothing to do, "" if it has.
func AlreadyEnded(t status.Tree, r symlinktree.Resource, host, node string, a Access) string {
	switch {
	case !a.Ends:
	case Deleted(t, string(r)):
		return fmt.Sprintf("%s has been deleted already", r)
	case !a.Deletes && !hasLinksOf(t, r, host) && (host == node || schema.Address.Of(host).Exists(t)):
		return fmt.Sprintf("%s is neither a member nor a guest of %s", host, r)
	}
	return ""
}
