package failover

import (
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// DrainLimit is how long a drained node can be unreachable until its absence is a problem.
const DrainLimit = 24 * time.Hour

// Drained reports whether a node is drained. That lasts until its failback.
func Drained(t schema.Reader, node string) bool { return schema.Drained.Of(node).Get(t) }

// HomeOf returns the member from which a failover or a drain has taken the primary role; "" if no failback is due.
func HomeOf(t schema.Reader, r symlinktree.Resource) string {
	h, ok := schema.Home.Of(r).Lookup(t)
	if !ok {
		return ""
	}
	if holder := schema.DesignatedOrLast(t, r); holder == h.Node || !slices.Contains(h.Holders, holder) || !schema.Disk.Of(r, h.Node).Exists(t) {
		return ""
	}
	return h.Node
}
