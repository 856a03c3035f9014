package status

import (
	"mars/cluster/model/message"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// findProtection reports that the replica of a member stalls to protect its recovery window. It returns the finding, or
// nil.
func findProtection(x *finder, member string) *Finding {
	source := message.Of(x.Res, member)
	m := source.Get(x.Tree, message.KeyProtected)
	if m.Text == "" {
		return nil
	}
	return x.Add(condProtectionHolds, source.Link(message.KeyProtected), "member", member, "cause", m.Reason.Arg(message.Cause))
}

// findLastCopy reports that the host keeps a deleted resource. The links of the other members are out of date then.
func findLastCopy(x *finder) bool {
	if !trust.KeepsDeleted(x.Tree, x.Res, x.Host) {
		return false
	}
	x.Add(condLastCopy, schema.LastCopy.Of(x.Res, x.Host).Path)
	return true
}

// findRemovedMember reports that the host keeps a replica although it is no member for the other nodes. No advice for a
// member applies then.
func findRemovedMember(x *finder) bool {
	if !trust.KeepsRemoved(x.Tree, x.Res, x.Host) {
		return false
	}
	x.Add(condProtectedRemoved, schema.Removed.Of(x.Res, x.Host).Path)
	return true
}

// findProtectionNotes explains that another node keeps deleted resources.
func findProtectionNotes(x *finder) {
	if link := schema.LastCopies.Of(x.Host); x.Host != x.Node && link.Exists(x.Tree) {
		x.Add(condLastCopyElsewhere, link.Path, "resources", wording.List(link.Get(x.Tree)))
	}
}
