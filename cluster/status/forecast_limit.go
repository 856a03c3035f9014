package status

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// limitingCommand returns the command whose limit on the primary the logs for a member use up; "" if there is none.
func limitingCommand(c *Context, primary, member string, members []string) string {
	if relay := schema.Relay.Of(c.Resource(), member).Get(c.Tree); relay != "" {
		member = relay
	}
	var ofResource int64
	for _, m := range members {
		ofResource += directRate(c, c.Resource(), primary, m)
	}
	if usesUp(ofResource, schema.ResourceTrafficLimit.Of(c.Resource(), primary, "log").Get(c.Tree)) {
		return "set-resource-traffic-limit"
	}

	limit, hasOwn := schema.PeerTrafficLimit.Of(primary, "log", member).Lookup(c.Tree)
	if !hasOwn {
		limit = schema.TrafficLimit.Of(primary, "log").Get(c.Tree)
	}
	if limit <= 0 {
		return ""
	}
	var toPeer int64
	for _, r := range symlinktree.Resources(c.Tree) {
		toPeer += directRate(c, r, primary, member)
	}
	if usesUp(toPeer, limit) {
		return "set-traffic-limit"
	}
	return ""
}

// directRate returns the bytes per second that a member with a backlog fetches from the primary itself.
func directRate(c *Context, r symlinktree.Resource, primary, member string) int64 {
	if schema.Relay.Of(r, member).Exists(c.Tree) {
		return 0
	}
	return schema.Backlog.Of(r, primary, member).Get(c.Tree).Fetched
}

// usesUp reports whether a measured rate in bytes comes close to a limit in KiB.
func usesUp(rate, limit int64) bool {
	const share = 0.8
	return limit > 0 && float64(rate)/1024 >= share*float64(limit)
}
