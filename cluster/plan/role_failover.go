package plan

import (
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/cluster/model/remote"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
)

// TakesOver reports whether this node is designated with an accepted loss, and has replayed all that must not be lost.
// Until then it fetches, and repairs its copies, like any designated member.
func TakesOver(d *Decision) bool {
	from, accepted := failover.Accepted(d.Tree, d.Res, d.Facts.Node, d.Facts.Current)
	if own, begun := d.History.Lineage(from.Log); begun && from.Log.Host == d.Facts.Node && d.Facts.SizeOf(from.Log) >= from.Offset &&
		own.Prev.Log == d.Facts.Current {
		from = own.Prev.Position // the failover is repeated: marsd has crashed before its position named its new log
	}
	switch cur := d.Facts.Current; {
	case !accepted || d.Facts.Mode == ModeLogging:
		return false
	case from.Log.IsZero() || cur.Seq > from.Log.Seq:
		return true
	case cur != from.Log:
		return false
	}
	// The old primary may have died inside a record. That part is of no use, and this node cuts it off.
	endsInRecord := d.TornAt > 0 && d.Facts.SizeOf(from.Log) >= from.Offset
	wasCut := d.Facts.TailCutAt.Log == from.Log && d.Facts.TailCutAt.Offset == d.Facts.Ingested
	return d.Facts.Ingested >= from.Offset || endsInRecord || wasCut
}

// passesOver reports whether a forced failover does not wait for member m. With fetch on that is only the writer of the
// current log: another primary is a survivor that was promoted at the same time.
func passesOver(d *Decision, m string) bool {
	return d.Forced && (!d.FetchOn || m == d.Facts.Current.Host)
}

// designated returns the member that has to be primary. If that has left the resource or is a backup node, it is this
// node if it is the only actual primary, else no member.
func designated(d *Decision) string {
	staysMember := d.Self.Member && !d.Expelled && !d.Facts.Closing
	switch p := d.Self.Primary; {
	case d.Facts.Deposed:
		return ""
	case p == "" || (!HasLeft(d.Tree, d.Res, p) && !trust.IsBackup(d.Tree, p)):
		return p
	case d.Facts.Mode == ModeLogging && staysMember && otherPrimary(d) == "":
		return d.Facts.Node
	}
	return ""
}

// replaceFormerMember handles a primary link that names a former member.
func replaceFormerMember(d *Decision) {
	switch {
	case d.Primary == d.Self.Primary, d.Facts.Deposed:
	case d.Primary != "":
		d.Emit(Redesignate{})
	case d.Self.Member && trust.IsBackup(d.Tree, d.Self.Primary):
		d.Say(message.KeyPrimary, "the backup node %s cannot be primary: marsadm primary %s on a member", d.Self.Primary, d.Res)
	case d.Self.Member:
		d.Say(message.KeyPrimary, "%s is the designated primary of %s and no member any more: "+
			"marsadm primary %s on the node that you want as primary", d.Self.Primary, d.Res, d.Res)
	}
}

// otherPrimary returns another reachable member that is actual primary, unless it is fenced or a forced failover
// bypasses it.
func otherPrimary(d *Decision) string {
	for _, m := range d.Members {
		serves := m != d.Facts.Node && d.Peers.Alive[m] && d.IsPrimary(m)
		if serves && !passesOver(d, m) && failover.FenceOf(d.Tree, d.Res, m).Order == 0 {
			return m
		}
	}
	return ""
}

// memberWithOldDesignation returns a reachable member that has not confirmed the designation of this node yet. It could
// still follow an older designation and become primary at the same time, if two administrators have designated two
// nodes.
func memberWithOldDesignation(d *Decision) string {
	order := schema.Primary.Of(d.Res).Read(d.Tree)
	if byLiveHandover(d) {
		return ""
	}
	for _, m := range d.Members {
		known, ok := schema.KnownOrder.Of(d.Res, m).Lookup(d.Tree)
		awaited := d.Peers.Awaited[m] && !passesOver(d, m) && !trust.IsBackup(d.Tree, m)
		if awaited && ok && known < order.Stamp {
			return m
		}
	}
	return ""
}

// memberInPossibleFailover returns a former primary that has not confirmed a recent designation, or that a failover has
// fenced. That designation can be the first link of a forced failover. Its later links, of which accept-loss is the
// last, tell which clients may continue.
func memberInPossibleFailover(d *Decision) string {
	if !d.Facts.RecentDesignation || d.Forced || byLiveHandover(d) {
		return ""
	}
	designated := schema.Primary.Of(d.Res).Read(d.Tree).Stamp
	for _, m := range d.Members {
		wasPrimary := m == d.Facts.Current.Host || schema.PrevPrimary.Of(d.Res).Is(d.Tree, m)
		confirms := schema.KnownOrder.Of(d.Res, m).Get(d.Tree) >= designated
		fenced := failover.FenceOf(d.Tree, d.Res, m).Order != 0
		if m != d.Facts.Node && wasPrimary && (!confirms || fenced) {
			return m
		}
	}
	return ""
}

// byLiveHandover reports whether the primary role comes straight from the actual primary, while an application waits.
func byLiveHandover(d *Decision) bool {
	return slices.ContainsFunc(d.Members, func(m string) bool { return remote.HandedOver(d.Tree, d.Res, m) })
}
