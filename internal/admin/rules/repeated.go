package rules

import (
	"fmt"
	"strings"

	"mars/cluster/status"
	"mars/symlinktree"
)

// A command that has been carried out already succeeds when it is repeated: scripts run more than once.

// SameMember reports whether host is a member with the disk, device and size in a. An unconfirmed member does not count.
func SameMember(t status.Tree, r symlinktree.Resource, host string, a Disk) bool {
	disk, member := t.Get(r.DataPath(host))
	device, _ := t.Get(r.DevicePath(host))
	size, _ := t.Get(r.SizePath())
	return member && !status.Unconfirmed(t, string(r), host) && disk == a.Path && device == a.Device && (a.Size == 0 || a.Size == symlinktree.LeadingInt(size))
}

// ResourceCreated reports whether create-resource with these words has been carried out on host.
func ResourceCreated(t status.Tree, r symlinktree.Resource, host string, a Disk) bool {
	last, _ := t.Get(r.LastPrimaryPath())
	return SameMember(t, r, host, a) && (last == host || len(status.Members(t, string(r))) == 1)
}

// JoinUnfinished reports whether a join-resource of host has ended before its last step, which opens the disk.
func JoinUnfinished(t status.Tree, r symlinktree.Resource, host string) bool {
	on := func(name string) bool { v, _ := t.Get(r.TodoPath(host, name)); return symlinktree.Switch(v) }
	synced, _ := t.Get(r.SyncStatusPath(host))
	return !on(symlinktree.SwitchAttach) && on(symlinktree.SwitchConnect) && on(symlinktree.SwitchSync) && on(symlinktree.SwitchAllowReplay) && synced == "0"
}

// CreatedCluster reports whether create-cluster has been carried out on host, with this address if one is given.
func CreatedCluster(t status.Tree, host, ip string) bool {
	uuid, _ := t.Get(symlinktree.UUIDPath)
	known, ok := t.Get(symlinktree.IPPath(host))
	return strings.HasPrefix(uuid, host+"_") && ok && (ip == "" || ip == known)
}

// JoinedCluster reports whether join-cluster with this peer has been carried out.
func JoinedCluster(t status.Tree, in JoinInput) bool {
	uuid, _ := t.Get(symlinktree.UUIDPath)
	ip, known := t.Get(symlinktree.IPPath(in.Peer))
	return uuid != "" && uuid != symlinktree.AnyUUID && in.Peer != in.Host && known && (in.PeerIP == "" || in.PeerIP == ip) && Has(t, symlinktree.IPPath(in.Host))
}

// LeftCluster reports whether leave-cluster has been carried out for host.
func LeftCluster(t status.Tree, host, node string) bool {
	e, known := t.Entry(symlinktree.IPPath(host))
	return (!known && host == node || e.IsDeleted()) && len(status.ResourcesOf(t, host)) == 0
}

// Deleted reports whether there was a resource of that name. Its highest log number is kept.
func Deleted(t status.Tree, res string) bool {
	return !Exists(t, res) && Has(t, symlinktree.Resource(res).MaxNrPath())
}

// AlreadyEnded returns why leave-resource, delete-resource or deactivate-guest has nothing to do, "" if it has.
func AlreadyEnded(t status.Tree, r symlinktree.Resource, host, node string, a Access) string {
	switch {
	case !a.Ends:
	case Deleted(t, string(r)):
		return fmt.Sprintf("%s has been deleted already", r)
	case !a.Deletes && !hasLinksOf(t, r, host) && (host == node || Has(t, symlinktree.IPPath(host))):
		return fmt.Sprintf("%s is neither a member nor a guest of %s", host, r)
	}
	return ""
}
