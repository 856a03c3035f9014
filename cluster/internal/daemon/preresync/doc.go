// Package preresync keeps the state of a consistent replica from its invalidation until it is consistent again, and
// restores it for a forced failover. The content is a snapshot; a note has the links that describe it.
//
// # Guarantees
//
// The state is durable before marsadm discards the replica, and stays until the new content is durably consistent.
// During a restore the replica counts as not synced at all, and its cursor is the last link to change. So after a crash
// it either has the state with its position and lineage, or still keeps that state.
//
// # Non-guarantees
//
// The state ends like any snapshot, and when a volume leaves the replica. It holds no logs back: after a restore, replay
// continues only with the logs that still exist.
package preresync
