package rules

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/failover"
	"mars/cluster/model/membership"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// SetupHint is the advice for a machine that belongs to no cluster.
const SetupHint = "marsadm setup makes it a node of a new or an existing cluster"

// Access describes the preconditions of a command, so that one function can check them for all commands. The zero value
// describes a command that changes an existing resource and runs on one of its members.
type Access struct {
	ReadOnly        bool // never writes
	NoCluster       bool // works without a cluster
	Joining         bool // works while a join-cluster is pending
	Mounted         bool // the default root must be a mount point
	NewResource     bool // the resource need not exist
	AnyResource     bool // the host need not be a member
	Placed          bool // the host need not be a member if the resource has replicas in pools
	Guests          bool // the host may be a guest
	DisklessClients bool // the host need not be a member if it has the device open
	Ends            bool // removes a membership or a resource; succeeds if that is gone already
	Deletes         bool // with Ends: it deletes the resource
}

// AccessFor returns what the command of a setting needs.
func AccessFor(row *setting.Row) Access {
	return Access{Guests: row.Scope == setting.OfResourceByGuest, AnyResource: row.Scope == setting.OfResourceByAnyNode}
}

// CheckHost refuses to act on behalf of a host outside the cluster, unless forced.
func CheckHost(t symlinktree.Reader, host string, force bool) error {
	if err := symlinktree.ValidName(host); err != nil {
		return refusal.Usage("--host=%s: %v", host, err)
	}
	if !schema.Address.Of(host).Exists(t) && !force {
		return refusal.NotFound.New("hosts of this cluster: "+Words(symlinktree.Hosts(t)), "--host=%s: no such host in the cluster", host)
	}
	return nil
}

// CheckCluster refuses an operation that needs a cluster if node has none.
func CheckCluster(t symlinktree.Reader, node string, a Access) error {
	switch uuid, ok := t.Get(schema.UUID.Path); {
	case a.NoCluster || a.ReadOnly:
	case !ok:
		return refusal.New(SetupHint, "%s belongs to no cluster yet", node)
	case uuid == symlinktree.AnyUUID && !a.Joining:
		return refusal.New("start marsd and let it reach the peer; marsadm wait-cluster tells when it has",
			"%s has not finished joining its cluster", node)
	}
	return nil
}

// CheckMember refuses an operation on a resource if host is no member, or if its disk has become too small.
func CheckMember(t symlinktree.Reader, r symlinktree.Resource, host string, a Access, force bool) error {
	a.AnyResource = needsNoMembership(t, r, host, a)
	if OnlyGuest(t, r, host, a) && !(force && a.Ends) {
		return refusal.New(
			fmt.Sprintf("marsadm join-resource %s DISK makes it a member, marsadm deactivate-guest %s ends this", r, r),
			"%s is only a guest of it", host)
	}
	if a.AnyResource || a.NewResource {
		return nil
	}
	if force && (a.Ends || hasLinksOf(t, r, host)) {
		return nil
	}
	if !schema.Disk.Of(r, host).Exists(t) && !schema.Device.Of(r, host).Exists(t) {
		members := slices.Clone(status.Members(t, string(r)))
		for i, m := range members {
			if schema.Retained.Of(r, m).Exists(t) {
				members[i] += " (has a recovery window)"
			}
		}
		return refusal.NotFound.New("members: "+Words(members)+
			fmt.Sprintf("; run it on one of them, or join with marsadm join-resource %s DISK", r),
			"%s is not a member of it", host)
	}
	if have, want := schema.DiskSize.Of(r, host).Read(t), firstDiskNeeds(t, r, host); have.State != schema.Missing && have.V < want {
		return refusal.New("enlarge the disk", "its disk %s has %d bytes, fewer than the resource's %d",
			schema.Disk.Of(r, host).Get(t), have.V, want)
	}
	return nil
}

// needsNoMembership reports whether host may run the operation on this resource without being a member.
func needsNoMembership(t symlinktree.Reader, r symlinktree.Resource, host string, a Access) bool {
	switch {
	case a.AnyResource:
		return true
	case a.Placed && schema.Placed.Of(r).Exists(t):
		return true
	case a.Ends && membership.Unfinished(t, r, host):
		return true
	}
	return a.DisklessClients && remote.IsDisklessClient(t, r, host)
}

// OnlyGuest reports whether the operation needs a member and host is only a guest.
func OnlyGuest(t symlinktree.Reader, r symlinktree.Resource, host string, a Access) bool {
	needsMember := !a.AnyResource && !a.NewResource && !a.ReadOnly && !a.Guests
	return needsMember && schema.Device.Of(r, host).Exists(t) && !schema.Disk.Of(r, host).Exists(t)
}

// Exists reports whether a resource has more links than the one of the highest log number.
func Exists(t symlinktree.Reader, res string) bool { return status.Exists(t, res) }

// Known returns the resources of the cluster that exist.
func Known(t symlinktree.Reader) []string {
	return slices.DeleteFunc(status.Resources(t), func(r string) bool { return !Exists(t, r) })
}

// Deleted reports whether there was a resource of that name. Its highest log number is kept.
func Deleted(t symlinktree.Reader, res string) bool {
	return !Exists(t, res) && schema.MaxNr.Of(symlinktree.Resource(res)).Exists(t)
}

// AlreadyEnded returns why leave-resource, delete-resource or deactivate-guest has nothing to do; "" if there is work
// left.
func AlreadyEnded(t symlinktree.Reader, r symlinktree.Resource, host, node string, a Access) string {
	switch {
	case !a.Ends, a.Deletes && membership.Deletion(t, r).State == membership.Decided:
	case Deleted(t, string(r)):
		return fmt.Sprintf("%s has been deleted already", r)
	case membership.Unfinished(t, r, host):
	case !a.Deletes && !hasLinksOf(t, r, host) && (host == node || schema.Address.Of(host).Exists(t)):
		return fmt.Sprintf("%s is neither a member nor a guest of %s", host, r)
	}
	return ""
}

// firstDiskNeeds returns how many bytes the first disk of host has to hold now.
func firstDiskNeeds(t symlinktree.Reader, r symlinktree.Resource, host string) int64 {
	size := diskstate.ReadSizes(t, r, host).Replica
	if diskstate.HasVolumes(t, r, host) {
		return schema.Layout.Of(r).Get(t).Cut(size).SizeOf(volume.First)
	}
	return size
}

// RefuseConflict returns the refusal for a conflict; nil for none.
func RefuseConflict(c *exclusion.Conflict) error {
	if c == nil {
		return nil
	}
	return refusal.New(c.Hint, "%v", c)
}

// checkRunning refuses an operation that must not start now. It leaves out the running ones that ignore accepts, which
// can be nil.
func checkRunning(t symlinktree.Reader, r symlinktree.Resource, starts exclusion.Kind, ignore func(exclusion.Operation) bool) error {
	return RefuseConflict(exclusion.Check(t, r, starts, ignore))
}

// CheckWritable refuses if one of the hosts cannot write its tree, because that host can neither store a request nor
// publish a result.
func CheckWritable(c *status.Context, hosts ...string) error {
	for _, h := range hosts {
		cause := c.TreeFault(h)
		if cause == "" {
			continue
		}
		repair, command := c.TreeRepair(h)
		hint := fmt.Sprintf("%s (on %s: %s)", strings.ToLower(repair), h, command)
		if h != c.Node && c.Res != "" && schema.IsPrimary.Of(c.Resource(), h).Get(c.Tree) {
			hint += ". If that takes too long"
			if !failover.CanFence(c.Tree, h) {
				hint += ", stop the applications and marsd on " + h + ", then"
			}
			hint += ": marsadm failover " + c.Res
		}
		return refusal.New(hint, "%s cannot write its tree: %s", h, cause)
	}
	return nil
}
