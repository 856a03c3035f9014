package plan

import (
	"cmp"
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Supplier is a neighbour from which a resync reads blocks.
type Supplier struct {
	Name   string
	Synced int64 // it has the device up to this address
	// Leads is set if it copies the device over the WAN at present, and this node waits for what it has not got yet.
	Leads bool
	// Alike is set if both resyncs copy only changed blocks, so that the neighbour probably needs the same ones.
	Alike bool
}

// maxLead is how many bytes a node can be ahead of a neighbour and still wait for it.
const maxLead = 1 << 30

// Suppliers returns the neighbours that the resync of node reads, the most complete one first.
func Suppliers(t *symlinktree.Snapshot, r symlinktree.Resource, node, primary string, alive map[string]bool) (list []Supplier) {
	for _, m := range Neighbours(t, r, node, primary) {
		if !alive[m] || !maySupply(t, r, m, node, primary) {
			continue
		}
		in := ReadMemberState(t, r, m)
		if in.Consistent() {
			list = append(list, Supplier{Name: m, Synced: in.Synced})
		} else {
			alike := isIncremental(t, r, m) && isIncremental(t, r, node)
			list = append(list, Supplier{Name: m, Synced: in.Synced, Leads: leads(t, r, m, node), Alike: alike})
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
	hasVolumes := diskstate.Layout(t, r, m).Reads(diskstate.Layout(t, r, primary))
	lacksChanges := state.Has(member.Outdated) && isIncremental(t, r, node)
	return readable && hasVolumes && !lacksChanges && isIntact(state)
}

// leads is Supplier.Leads.
func leads(t *symlinktree.Snapshot, r symlinktree.Resource, m, node string) bool {
	if !schema.IsSyncing.Of(r, m).Get(t) || !goesFirst(t, r, m, node) {
		return false
	}
	return member.Read(t, r, node).Copied() <= member.Read(t, r, m).Copied()+maxLead
}

// goesFirst orders the resyncs of a site, which rules out that they wait for each other. A full resync follows the
// earlier name. An incremental one follows only another such resync that has begun earlier: a full
// one has much more to copy, and one that has begun later would request the blocks again that are on their way.
func goesFirst(t *symlinktree.Snapshot, r symlinktree.Resource, m, node string) bool {
	if !isIncremental(t, r, node) {
		return m < node
	}
	if !isIncremental(t, r, m) {
		return false
	}
	own := schema.IsSyncing.Of(r, node).Read(t)
	if !own.V {
		return true // this node has not even published its start
	}
	theirs := schema.IsSyncing.Of(r, m).Read(t)
	return cmp.Or(cmp.Compare(theirs.Stamp, own.Stamp), cmp.Compare(m, node)) < 0
}

// isIncremental reports whether the resync of host compares only the changed blocks.
func isIncremental(t *symlinktree.Snapshot, r symlinktree.Resource, host string) bool {
	return schema.Resync.Of(r, host).Exists(t)
}
