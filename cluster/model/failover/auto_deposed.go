package failover

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Deposed reports whether a member has to stop its services, even if the link primary names it. They use a stale
// device, or a successor can run them.
func Deposed(t schema.Reader, r symlinktree.Resource, node string) bool {
	record := schema.Role.Of(r, node).Get(t)
	_, taken := AutomaticOf(record)
	cutOff := schema.FailoverState.Of(r, node).Get(t).Fenced && !schema.DeviceOn.Of(r, node).Get(t)
	replaced := taken && record.Holder != node
	return record.Active() && (cutOff || replaced || schema.Opened.Of(r, node).Get(t).Stale)
}
