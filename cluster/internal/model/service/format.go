package service

import (
	"slices"

	"mars/cluster/internal/model/pool"
	"mars/cluster/internal/model/readonly"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// FormatLink returns the link with the order to format a volume.
func FormatLink(r symlinktree.Resource, name string) *schema.Link[schema.FormatOrder] {
	if name == volume.First {
		return schema.Unformatted.Of(r)
	}
	return schema.VolumeUnformatted.Of(r, name)
}

// FormatDue reports whether a host has to make the file system of a volume now.
func FormatDue(t readonly.Tree, r symlinktree.Resource, host, name string) bool {
	if !HasFormatOrder(t, r, host, name) || !schema.Primary.Of(r).Is(t, host) {
		return false
	}
	w := Wanted(t, r)
	return w.Volume(name).Filesystem != "" && w.Hold.Reason == "" && w.Broken == ""
}

// HasFormatOrder reports whether a volume was created for a file system that a host has not begun to make, and whether
// that host still has all writes to the volume.
func HasFormatOrder(t readonly.Tree, r symlinktree.Resource, host, name string) bool {
	order, ordered := FormatLink(r, name).Lookup(t)
	if !ordered {
		return false
	}
	v, exists := schema.Layout.Of(r).Get(t).Find(name)
	sameVolume := exists && v.Start == order.Start
	sameDisks := pool.Joined(t, r, schema.PlacedReplica{Host: host, ID: order.Replica})
	_, isBeingFilled := schema.CloneOf(t, r)
	otherHasLogged := slices.ContainsFunc(symlinktree.Members(t, r), func(member string) bool {
		at := schema.Replay.Of(r, member).Get(t)
		return at.Seq > order.Log && at.Origin != host
	})
	return sameVolume && sameDisks && !isBeingFilled && !otherHasLogged
}

// SpendFormat ends the order for a volume durably. It has to succeed before the first write of mkfs, so that no crash
// leads to a second attempt.
func SpendFormat(t *symlinktree.Tree, r symlinktree.Resource, name string) error {
	return t.SetDurable(FormatLink(r, name).Path, symlinktree.Deleted)
}
