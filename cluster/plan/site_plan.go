package plan

import (
	"slices"

	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// The code in site*.go chooses the members from which a node gets logs and blocks, so that these cross the WAN between
// two sites once. docs/internals/design/sites.md has the rules.

// Neighbours returns the other members at the site of node, sorted by name. It returns none if writer, the member that
// writes the log, is at that site, too. A backup node has no site.
func Neighbours(t *symlinktree.Snapshot, r symlinktree.Resource, node, writer string) []string {
	members := symlinktree.Members(t, r)
	if len(members) < 3 || !slices.Contains(members, writer) {
		return nil
	}
	site := pool.SiteOf(t, node)
	if site == "" || site == pool.SiteOf(t, writer) {
		return nil
	}
	return lists.Filter(members, func(m string) bool { return m != node && pool.SiteOf(t, m) == site })
}

// isIntact reports whether a neighbour may supply logs and blocks, and has no known difference from the primary. One
// that is still being synced supplies the part that it has.
func isIntact(s member.State) bool {
	return s.Ignoring(member.Inconsistent).Allows(member.Supply) && !s.Has(member.WrongContent)
}

// reaches reports whether a node has published no failure of its connection to another one.
func reaches(t *symlinktree.Snapshot, from, to string) bool {
	return message.OfNode(from).Get(t, message.KeyConnection+to).Text == ""
}
