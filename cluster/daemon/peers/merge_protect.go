package peers

import (
	"path"
	"slices"

	"mars/cluster/model/setting"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A member that protects its recovery window stays a node and a member in its own tree, whatever other nodes delete:
// without its disk it could not open its snapshots. It does not set the links again, so the other nodes go on without
// it.

// keptWhileProtected are the traits of the links that a replica needs, and of the request to delete its resource.
const keptWhileProtected = schema.KeptWhileOpen | schema.KeptWhilePrimary | schema.Authored | schema.MergedFirst

func (m *Merger) protects(r symlinktree.Resource) bool {
	return setting.Protection.InForce(m.tree, r, m.cfg.Node)
}

// isProtected reports whether a protected replica depends on a link.
func (m *Merger) isProtected(at schema.Place) bool {
	switch at.Row {
	case schema.Address.Row:
		return slices.ContainsFunc(symlinktree.Resources(m.tree), m.protects)
	case schema.Version.Row, schema.Lineage.Row, schema.LinkOrder.Row: // cron and marsadm delete them
		return false
	}
	return at.Res != "" && m.protects(at.Res)
}

// keepProtected refuses an entry that would take a protected replica away. The entry is fetched again, so it takes
// effect when the protection is lifted.
func (m *Merger) keepProtected(link *incoming) bool {
	_, live := m.tree.Get(link.Path)
	deletesLink := link.IsDeleted() && live
	deletesResource := m.deletesResource(link)
	harms := deletesLink || deletesResource
	if !harms || !m.isProtected(link.at) {
		return true
	}
	r := link.at.Res
	if deletesResource && link.Stamp > schema.Disk.Of(r, m.cfg.Node).Read(m.tree).Stamp {
		m.put(schema.LastCopy.Of(r, m.cfg.Node).To(true))
	}
	if own, _ := m.tree.Entry(link.Path); link.at.Row == schema.Disk.Row && link.Stamp > own.Stamp {
		m.put(schema.Removed.Of(link.at.Res, m.cfg.Node).To(own.Stamp))
	}
	m.Recheck(link.from.Name(), path.Dir(link.Path))
	return false
}

// keepLastCopy refuses the links of a new resource while this node protects a deleted one of that name. Their size and
// logs do not belong to its replica. The requests for its pool arrive, so that it can answer them.
func (m *Merger) keepLastCopy(link *incoming) bool {
	if link.at.Res == "" || link.IsDeleted() || link.at.Row == schema.Release.Row || !trust.KeepsDeleted(m.tree, link.at.Res, m.cfg.Node) {
		return true
	}
	m.Recheck(link.from.Name(), path.Dir(link.Path))
	return false
}
