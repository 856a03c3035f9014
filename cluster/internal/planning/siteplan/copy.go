package siteplan

import (
	"cmp"
	"slices"

	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/member"
	"mars/cluster/internal/planning"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Supplier is a neighbour from which a resync reads blocks.
type Supplier struct {
	Name   string
	Synced int64            // it has the device up to this address
	Disk   logfile.Position // of its replay; zero while it is not consistent
	// Leads is set if it copies the device over the WAN at present, and this node waits for what it has not got yet.
	Leads bool
}

// maxLead is how many bytes a node can be ahead of a neighbour and still wait for it.
const maxLead = 1 << 30

// Suppliers returns the neighbours that the resync of node reads, the most complete one first.
func Suppliers(t *symlinktree.Snapshot, r symlinktree.Resource, node, primary string, alive map[string]bool) (list []Supplier) {
	for _, m := range Neighbours(t, r, node, primary) {
		if !alive[m] || !maySupply(t, r, m, node, primary) {
			continue
		}
		in := planning.ReadMemberState(t, r, m)
		if in.Consistent() {
			list = append(list, Supplier{Name: m, Synced: in.Synced, Disk: in.DiskPosition()})
		} else if buildtag.Has(t, m, buildtag.Level06) {
			list = append(list, Supplier{Name: m, Synced: in.Synced, Leads: leads(t, r, m, node)})
		}
	}
	slices.SortStableFunc(list, func(a, b Supplier) int { return cmp.Compare(b.Synced, a.Synced) })
	return list
}

func maySupply(t *symlinktree.Snapshot, r symlinktree.Resource, m, node, primary string) bool {
	preferred := schema.PreferredSources.Of(r, node).Get(t)
	if at := slices.Index(preferred, primary); at >= 0 && !slices.Contains(preferred[:at], m) {
		return false
	}
	state := member.In(t, r).Following(primary).State(m)
	readable := reaches(t, node, m) && !state.Has(member.DiskFails)
	hasVolumes := growth.Layout(t, r, m).Reads(growth.Layout(t, r, primary))
	return readable && hasVolumes && isIntact(state)
}

// leads is Supplier.Leads. The order of the names rules out that two nodes wait for each other. An incremental resync
// waits for no neighbour, which may have much more to copy.
func leads(t *symlinktree.Snapshot, r symlinktree.Resource, m, node string) bool {
	if m > node || !schema.IsSyncing.Of(r, m).Get(t) || schema.Resync.Of(r, node).Exists(t) {
		return false
	}
	return member.Read(t, r, node).Copied() <= member.Read(t, r, m).Copied()+maxLead
}
