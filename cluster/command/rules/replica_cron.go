package rules

import (
	"time"

	"mars/cluster/command/change"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// PlanAutoclean deletes links older than limit that belong to hosts outside the cluster. Hosts that did not leave
// cleanly leave such links behind.
func PlanAutoclean(t symlinktree.Reader, r symlinktree.Resource, limit symlinktree.Stamp) []change.Op {
	known := make(map[string]bool)
	for _, h := range status.Hosts(t) {
		known[h] = true
	}
	var batch []change.Op
	for _, e := range t.List(r.Dir()) {
		p := schema.Find(e.Path)
		needed := p.Row == schema.Version.Row && schema.Replay.Of(r, p.Host).Exists(t)
		if e.Stamp < limit && p.Traits.Has(schema.Expires) && !known[p.Host] && !needed {
			batch = append(batch, change.Delete(e.Path))
		}
	}
	return batch
}

// Purgeable adds the resources without members, of which only tombstones are left, unless cron was called for one resource (only).
func Purgeable(t symlinktree.Reader, list []string, only bool) []string {
	if only {
		return list
	}
	out := list
	for _, res := range status.Resources(t) {
		if len(status.Peers(t, res)) == 0 {
			out = append(out[:len(out):len(out)], res)
		}
	}
	return out
}

// PlanLeftoverLogs deletes the logs of a deleted resource on this node. delete-resource could list only those on the host where it ran.
// An empty log newer than limit may belong to a new resource of the same name.
func PlanLeftoverLogs(t symlinktree.Reader, r symlinktree.Resource, logs []logfile.Info, limit time.Time) []change.Op {
	if !schema.Size.Of(r).Read(t).Deleted || len(status.Peers(t, string(r))) > 0 {
		return nil
	}
	var batch []change.Op
	for _, l := range logs {
		if l.Size > 0 || l.ModTime.Before(limit) {
			batch = append(batch, change.Delete(schema.Log.For(r, l.Name).Path))
		}
	}
	return batch
}

// GlobalDirs returns the directories outside of resources.
func GlobalDirs(t symlinktree.Reader) []string {
	dirs := []string{""}
	for _, d := range t.Dirs("") {
		if !schema.ResourceDir.Row.Matches(d) {
			dirs = append(dirs, d)
		}
	}
	return dirs
}

// TombstoneLimit returns the Lamport time up to which tombstones can be removed. Every host of the cluster has reported since then, and
// has reported that it has received the links of all others, so all know of the deletion. The
// original ignores hosts after a week, and they can restore what was deleted. Here a host that is gone for good has to be taken out
// (leave-cluster --host).
func TombstoneLimit(t symlinktree.Reader, node string, now symlinktree.Stamp, window time.Duration, force bool) symlinktree.Stamp {
	limit := now
	if !force {
		for _, h := range PeersOf(t, "", node) {
			limit = min(limit, heardAllUntil(t, h, now))
		}
	}
	return limit - symlinktree.Stamp(window)
}

// tombstones removes tombstones older than limit from some directories. Those of addresses have to be older than ipLimit, too.
func tombstones(snap *symlinktree.Snapshot, dirs []string, limit, ipLimit symlinktree.Stamp) []change.Op {
	var batch []change.Op
	for _, dir := range dirs {
		for _, e := range snap.Dir(dir) {
			if e.IsDeleted() && e.Stamp < limit && (dir != schema.AddressDir.Path || e.Stamp < ipLimit) {
				batch = append(batch, change.Unlink(e.Path))
			}
		}
	}
	return batch
}

// PlanClearDeletion deletes the link that tells all members to delete the resource, once all hosts have received it.
func PlanClearDeletion(t symlinktree.Reader, r symlinktree.Resource, limit symlinktree.Stamp) []change.Op {
	if e, ok := t.Entry(schema.Deleted.Of(r).Path); ok && !e.IsDeleted() && e.Stamp < limit {
		return []change.Op{change.Delete(e.Path)}
	}
	return nil
}

// PlanRemoveResourceDir deletes the highest log number of a deleted resource, and in a later run its directory. That number keeps the
// logs of a new resource of this name apart from the old ones. It is not needed any more when all hosts know of the deletion: then all
// other tombstones and the logs are gone.
func PlanRemoveResourceDir(snap *symlinktree.Snapshot, r symlinktree.Resource, logs []logfile.Info, limit symlinktree.Stamp) []change.Op {
	if len(logs) > 0 {
		return nil
	}
	for _, dir := range ResourceDirs(snap, r) {
		for _, e := range snap.Dir(dir) {
			if e.Path != schema.MaxNr.Of(r).Path || e.Stamp >= limit {
				return nil
			}
		}
	}
	if schema.MaxNr.Of(r).Exists(snap) {
		return []change.Op{change.Delete(schema.MaxNr.Of(r).Path)}
	}
	return []change.Op{change.Rmdir(r.Dir())}
}

// PlanLinkPurge removes old tombstones. Without force those of addresses stay: they are few, and without them a host that was taken out
// would be in the cluster again when it comes back with its old tree. With force they stay if they are newer than expired.
func PlanLinkPurge(snap *symlinktree.Snapshot, dirs []string, node string, now, expired symlinktree.Stamp,
	window time.Duration, force bool,
) []change.Op {
	limit := TombstoneLimit(snap, node, now, window, force)
	var ipLimit symlinktree.Stamp
	if force {
		ipLimit = min(limit, expired)
	}
	return tombstones(snap, dirs, limit, ipLimit)
}
