package plan

import "mars/cluster/internal/role/takeover"

// takesOver reports whether this node is designated with an accepted loss, and has replayed all that must not be lost.
// Until then it fetches, and repairs its copies, like any designated member.
func (d *decision) takesOver() bool {
	from, accepted := takeover.Accepted(d.s, d.r, d.f.Node, d.f.Current)
	switch cur := d.f.Current; {
	case !accepted || d.f.Mode == ModeLogging:
		return false
	case from.Log.IsZero() || cur.Seq > from.Log.Seq:
		return true
	case cur != from.Log:
		return false
	}
	// The old primary may have died inside a record. That part is of no use, and this node cuts it off.
	torn := d.tornAt > 0 && d.f.SizeOf(from.Log) >= from.Offset || d.f.TailCutAt.Log == from.Log && d.f.TailCutAt.Offset == d.f.Ingested
	return d.f.Ingested >= from.Offset || torn
}

// passesOver reports whether a takeover does not wait for member m. With fetch on that is only the writer of the current
// log: another primary is a survivor that has taken over at the same time.
func (d *decision) passesOver(m string) bool {
	return d.forced && (!d.in.fetchOn || m == d.f.Current.Host)
}
