// Package membership reads from the tree the IDs of resources and memberships, and how far a join, a leave or a
// deletion has come. So an interrupted command can be completed, and a new resource is not confused with a deleted one
// of the same name. Its functions are pure. docs/internals/design/replica-parts.md describes the steps.
package membership

import (
	"slices"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Beginning returns the membership of host, if the command that begins it has not written all links.
func Beginning(t symlinktree.Reader, r symlinktree.Resource, host string) (m schema.Member, unfinished bool) {
	link := schema.MemberID.Of(r, host).Read(t)
	if link.V.Command == "" || OfDeleted(t, r, host) {
		return m, false
	}
	disk := schema.Disk.Of(r, host).Read(t)
	opened := schema.DiskSize.Of(r, host).Read(t)
	leftSince := disk.Deleted && disk.Stamp > link.Stamp
	// An older marsd opens the disk without a change of the link.
	openedSince := opened.State == schema.Present && opened.Stamp > link.Stamp
	if leftSince || openedSince {
		return m, false
	}
	return link.V, true
}

// Beginners returns the hosts with a Beginning.
func Beginners(t symlinktree.Reader, r symlinktree.Resource) (hosts []string) {
	for _, dir := range t.Dirs(r.Dir()) {
		if at, ok := schema.StatusDir.Row.Match(r.Dir() + "/" + dir); ok {
			if _, unfinished := Beginning(t, r, at.Host); unfinished {
				hosts = append(hosts, at.Host)
			}
		}
	}
	return hosts
}

// Overtaken reports whether another node has created the resource that host has begun to create.
func Overtaken(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	id := schema.MemberID.Of(r, host).Get(t).Resource
	return slices.ContainsFunc(symlinktree.Members(t, r), func(m string) bool {
		other := schema.MemberID.Of(r, m).Get(t).Resource
		return m != host && (other != id || !schema.Primary.Of(r).Is(t, host))
	})
}

// Begun reports whether host is a member, or has begun to become a member or a guest since its last membership.
func Begun(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	_, begins := Beginning(t, r, host)
	disk, device := schema.Disk.Of(r, host).Read(t), schema.Device.Of(r, host).Read(t)
	return begins || disk.State != schema.Missing || (device.State != schema.Missing && device.Stamp > disk.Stamp)
}

// OfDeleted reports whether the membership of host names a resource that was deleted. The command need not have known host.
func OfDeleted(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	deleted, ok := schema.Deleted.Of(r).Lookup(t)
	if !ok {
		return false
	}
	id := schema.MemberID.Of(r, host).Get(t).Resource
	return 0 < id && id <= deleted
}

// Outlives reports whether host is a member of a later resource than the one that a deletion names by its ID.
func Outlives(t schema.Reader, r symlinktree.Resource, host string, deleted int64) bool {
	return deleted > schema.DeletedWithoutID && schema.MemberID.Of(r, host).Get(t).Resource > deleted
}

// ResourceDeleted reports whether the resource with that ID was deleted. A later one can have its name.
func ResourceDeleted(t symlinktree.Reader, r symlinktree.Resource, id int64) bool {
	if deleted, ok := schema.Deleted.Of(r).Lookup(t); ok && id <= deleted && (id > 0 || schema.ResourceID.Of(r).Exists(t)) {
		return true
	}
	return schema.Size.Of(r).Read(t).Deleted && !schema.ResourceID.Of(r).Exists(t) && len(symlinktree.Members(t, r)) == 0
}

// Ended reports whether a membership that marsd of node holds has ended. A missing link does not prove that.
func Ended(t symlinktree.Reader, r symlinktree.Resource, node string, held schema.HeldMember) bool {
	now, known := schema.MemberID.Of(r, node).Lookup(t)
	return held.Phase != schema.HeldActive || schema.Disk.Of(r, node).Read(t).Deleted || (known && now.ID != held.ID)
}

// HoldsEnded reports whether the worker of node belongs to a membership that has ended. Only the tree of node shows that.
func HoldsEnded(t symlinktree.Reader, r symlinktree.Resource, node string) bool {
	held, ok := schema.Held.Of(r, node).Lookup(t)
	return ok && Ended(t, r, node, held)
}

// Holds reports whether marsd of node has taken a membership, and has not released it.
func Holds(t symlinktree.Reader, r symlinktree.Resource, node string) bool {
	held, ok := schema.Held.Of(r, node).Lookup(t)
	return ok && held.Phase != schema.HeldReleased
}

// Unreleased reports whether marsd of node has not closed and cleaned up an ended membership yet. Until then its logs
// are needed, and the next membership cannot begin.
func Unreleased(t symlinktree.Reader, r symlinktree.Resource, node string) bool {
	return Holds(t, r, node) && (HoldsEnded(t, r, node) || OfDeleted(t, r, node))
}

// InUse reports whether an open device keeps marsd of node from releasing an ended membership.
func InUse(t symlinktree.Reader, r symlinktree.Resource, node string) bool {
	return schema.Held.Of(r, node).Get(t).Phase == schema.HeldInUse && Unreleased(t, r, node)
}

// AsFormer returns the tree with node as a former member. It hides a membership from the worker of another one.
func AsFormer(s *symlinktree.Snapshot, r symlinktree.Resource, node string) *symlinktree.Snapshot {
	link := schema.Disk.Of(r, node)
	disk := link.Read(s)
	if disk.Deleted {
		return s
	}
	return s.With([]symlinktree.Entry{{Path: link.Path, Value: symlinktree.Deleted, Stamp: disk.Stamp}}, nil)
}
