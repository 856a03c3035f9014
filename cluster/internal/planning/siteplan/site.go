// Package siteplan chooses the members from which a node gets logs and blocks, so that these cross the WAN between two
// sites once. DESIGN.md has the rules.
package siteplan

import (
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/model/message"
	"mars/cluster/internal/model/pool"
	"mars/cluster/internal/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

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

// isSound reports whether a member has its disk open, and no known difference from the primary.
func isSound(t *symlinktree.Snapshot, r symlinktree.Resource, h *history.History, member, primary string) bool {
	if !schema.IsAttached.Of(r, member).Get(t) || schema.Unconfirmed.Of(r, member).Get(t) {
		return false
	}
	verdicts := verifystate.Verdicts(t, r, symlinktree.Members(t, r))
	if verifystate.HasWrongContent(verdicts[member]) {
		return false
	}
	kind := h.Relate(member, primary).Kind
	return kind != history.Diverged && kind != history.BeforeGap
}

// reaches reports whether a node has published no failure of its connection to another one.
func reaches(t *symlinktree.Snapshot, from, to string) bool {
	return message.OfNode(from).Get(t, message.KeyConnection+to).Text == ""
}
