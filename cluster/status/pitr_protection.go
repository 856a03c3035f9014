package status

import (
	"mars/cluster/model/message"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// FindProtection reports that the replica of a member stalls to protect its recovery window. It returns the finding, or
// nil.
func FindProtection(x *Finder, member string) *FindingFinding {
	source := message.Of(x.Res, member)
	m := source.Get(x.Tree, message.KeyProtected)
	if m.Text == "" {
		return nil
	}
	return x.Add("protection-holds", source.Link(message.KeyProtected), "member", member, "cause", m.Reason.Arg(message.Cause))
}

// FindLastCopy reports that the host keeps a deleted resource. The links of the other members are out of date then.
func FindLastCopy(x *Finder) bool {
	if !trust.KeepsDeleted(x.Tree, x.Res, x.Host) {
		return false
	}
	x.Add("last-copy", schema.LastCopy.Of(x.Res, x.Host).Path)
	return true
}

// FindRemovedMember reports that the host keeps a replica although it is no member for the other nodes. No advice for a
// member applies then.
func FindRemovedMember(x *Finder) bool {
	if !trust.KeepsRemoved(x.Tree, x.Res, x.Host) {
		return false
	}
	x.Add("protected-removed", schema.Removed.Of(x.Res, x.Host).Path)
	return true
}

// FindProtectionNotes explains that another node keeps deleted resources.
func FindProtectionNotes(x *Finder) {
	if link := schema.LastCopies.Of(x.Host); x.Host != x.Node && link.Exists(x.Tree) {
		x.Add("last-copy-elsewhere", link.Path, "resources", wording.List(link.Get(x.Tree)))
	}
}
