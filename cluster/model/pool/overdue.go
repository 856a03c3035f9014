package pool

import (
	"fmt"
	"slices"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Progress returns a text that changes with each step of a new replica: its join, its initial sync, and the replay
// after that.
func Progress(t schema.Reader, r symlinktree.Resource, replica schema.PlacedReplica) string {
	synced := schema.SyncStatus.Of(r, replica.Host)
	if synced.Get(t) < schema.Size.Of(r).Get(t) {
		return fmt.Sprintf("%s,%s", replica.ID, synced.Text(t))
	}
	return fmt.Sprintf("%s,%s,%s", replica.ID, synced.Text(t), schema.Replay.Of(r, replica.Host).Text(t))
}

// Stalled reports whether the primary has found a replacement without progress, and that has made none since.
func Stalled(t schema.Reader, r symlinktree.Resource, replica schema.PlacedReplica) bool {
	return replica.Queued && schema.Overdue.Of(r, replica.Host).Get(t).Stalled == Progress(t, r, replica)
}

// MaxStalled is the number of stalled replacements of a resource at which marsd requests no further one: the cause is
// probably at the primary then.
const MaxStalled = 3

// StalledHosts returns the hosts of the stalled replacements.
func StalledHosts(t schema.Reader, r symlinktree.Resource) (hosts []string) {
	for _, x := range Replicas(t, r) {
		if Stalled(t, r, x) {
			hosts = append(hosts, x.Host)
		}
	}
	return hosts
}

// Outdated reports whether a copy for which no logs are kept needs a deleted log, and therefore a resync.
func Outdated(t schema.Reader, r symlinktree.Resource, host string) bool {
	return schema.GivenUp(t, r, host) && schema.Overdue.Of(r, host).Get(t).Outdated
}

// AwaitedMembers returns the members that have to follow a change of the volumes: those that are not abandoned.
func AwaitedMembers(t symlinktree.Reader, r symlinktree.Resource) []string {
	return lists.Filter(symlinktree.Members(t, r), func(m string) bool { return !schema.Abandoned(t, r, m) })
}

// AwaitedReplicas is Replicas without those that are abandoned.
func AwaitedReplicas(t schema.Reader, r symlinktree.Resource) []schema.PlacedReplica {
	return slices.DeleteFunc(Replicas(t, r), func(x schema.PlacedReplica) bool { return schema.Abandoned(t, r, x.Host) })
}

// replaced reports whether a replica was requested to replace the copy of a host, by marsd or by set-copies.
func replaced(t schema.Reader, r symlinktree.Resource, host string) bool {
	return slices.ContainsFunc(Replicas(t, r), func(x schema.PlacedReplica) bool { return x.Queued && x.Inherits == host && x.Host != host })
}

// MayGiveUp reports whether the administrator has asked for a replacement of the copy of a host.
func MayGiveUp(t schema.Reader, r symlinktree.Resource, host string) bool {
	return GracePeriod(t, r) > 0 || replaced(t, r, host)
}

// ResyncRefused reports whether marsd on host has undone its invalidation because of a loss. Only that node knows it.
func ResyncRefused(t schema.Reader, r symlinktree.Resource, host string) bool {
	runs, exists := schema.Resyncing.Of(r, host).Lookup(t)
	return exists && !runs
}
