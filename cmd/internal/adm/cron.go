package adm

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/lineage"
	"mars/logfile"
	"mars/symlinktree"
)

// cronWait limits how long cron waits for current positions before it deletes logs.
const cronWait = 7 * time.Second

func cron(ctx context.Context, s *session, args []string) error {
	list := status.ResourcesOf(s.tree, s.host)
	if len(args) > 0 && args[0] != "all" {
		v := findVerb("cron")
		var err error
		if list, err = s.resources(ctx, v, args[0]); err != nil {
			return err
		}
	}
	var errs failures
	note := func(err error, res string) {
		if err != nil {
			errs = append(errs, named(err, s.command, res, s.host))
		}
	}
	note(s.apply(append([]op{set(symlinktree.ActualPath(s.host, "marsadm-version"), admVersion)}, s.planLinkPurge(globalDirs(s.tree))...)), "")
	note(s.apply(planDeparted(s.tree.Snapshot(), s.node, s.tree.Clock().Now()-symlinktree.Stamp(2*s.opt.window))), "")
	note(s.removeTemps(), "")
	for _, res := range status.Resources(s.tree) { // also those that this node has left
		if len(args) == 0 || args[0] == "all" || slices.Contains(list, res) {
			note((&job{session: s, r: symlinktree.Resource(res)}).deleteDiscarded(), res)
		}
	}
	for _, res := range purgeable(s.tree, list, len(args) > 0) {
		j := &job{session: s, r: symlinktree.Resource(res)}
		note(s.apply(planLeftoverLogs(s.tree.Snapshot(), j.r, j.logs().List(string(j.r)), s.env.Now().Add(-2*s.opt.window))), res)
		note(j.linkPurge(), res)
	}
	s.removeStaleUnits(ctx)
	for _, res := range list {
		j := &job{session: s, r: symlinktree.Resource(res)}
		why, err := j.rotate()
		if why != "" {
			s.detail("%s: not rotated: %s", res, why)
		}
		note(err, res)
	}
	s.fetchPositions(ctx)
	for _, res := range list {
		j := &job{session: s, r: symlinktree.Resource(res)}
		why, err := j.deleteLogs(false)
		if why != "" {
			s.detail("%s: log deletion stopped: %s", res, why)
		}
		note(err, res)
	}
	if s.opt.autoclean > 0 {
		for _, res := range list {
			note(s.apply(planAutoclean(s.tree.Snapshot(), symlinktree.Resource(res), s.tree.Clock().Now()-symlinktree.Stamp(s.opt.autoclean))), res)
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return errs
}

// planAutoclean deletes links older than limit that belong to hosts outside the cluster: what hosts have left behind that did not leave
// in order. It is pure.
func planAutoclean(t status.Tree, r symlinktree.Resource, limit symlinktree.Stamp) []op {
	known := make(map[string]bool)
	for _, h := range status.Hosts(t) {
		known[h] = true
	}
	var batch []op
	for _, e := range t.List(r.Dir()) {
		name := filepath.Base(e.Path)
		if e.Stamp >= limit || e.Value == symlinktree.Deleted {
			continue
		}
		for _, prefix := range []string{"data", "device", "replay", "syncstatus", "syncpos", "actsize", "skip-check", "verifystatus", "connect", "syncfrom", "syncsource", "resync"} {
			if h, ok := symlinktree.HostOf(name, prefix); ok && !known[h] {
				batch = append(batch, del(e.Path))
			}
		}
		if _, h, ok := symlinktree.NumberedOf(name, "version"); ok && !known[h] && !has(t, r.ReplayPath(h)) {
			batch = append(batch, del(e.Path))
		}
	}
	return batch
}

// purgeable adds the resources without members, of which only tombstones are left, unless cron was called for one resource (only).
func purgeable(t status.Tree, list []string, only bool) []string {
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

// planLeftoverLogs deletes the logs of a deleted resource on this node. delete-resource could list only those on the host where it ran.
// An empty log newer than limit may belong to a new resource of the same name. It is pure.
func planLeftoverLogs(t status.Tree, r symlinktree.Resource, logs []logfile.Info, limit time.Time) []op {
	if e, ok := t.Entry(r.SizePath()); !ok || e.Value != symlinktree.Deleted || len(status.Peers(t, string(r))) > 0 {
		return nil
	}
	var batch []op
	for _, l := range logs {
		if l.Size > 0 || l.ModTime.Before(limit) {
			batch = append(batch, del(r.Path(l.Name.String())))
		}
	}
	return batch
}

// deleteDiscarded deletes the logs of discarded branches that marsd has moved aside more than --keep-backup-hours ago.
func (j *job) deleteDiscarded() error {
	list, err := lineage.ListDiscarded(j.env.FS, filepath.Join(j.tree.Root(), j.r.Dir()))
	var batch []op
	for _, l := range list {
		if j.env.Now().Sub(l.At) >= j.opt.keepBackups {
			batch = append(batch, removeFile(j.r.Path(l.FileName())))
		}
	}
	return errors.Join(err, j.apply(batch))
}

// fetchPositions asks all members for their current positions before logs are deleted. Without marsd the known positions are used: they
// can only be too old, and then fewer logs are deleted.
func (s *session) fetchPositions(ctx context.Context) {
	if !s.daemonRuns() || s.opt.dryRun {
		return
	}
	ctx, cancel := s.within(ctx, cronWait)
	defer cancel()
	if _, err := s.waitCluster(ctx, "", exchangeChanges); err != nil {
		s.detail("cron goes on with what is known: %v", err)
	}
}

// globalDirs returns the directories outside of resources.
func globalDirs(t status.Tree) []string {
	dirs := []string{""}
	for _, d := range t.Dirs("") {
		if !strings.HasPrefix(filepath.Base(d), "resource-") {
			dirs = append(dirs, filepath.Base(d))
		}
	}
	return dirs
}

// resourceDirs returns the directories of one resource.
func resourceDirs(t status.Tree, r symlinktree.Resource) []string {
	dirs := []string{r.Dir()}
	for _, d := range t.Dirs(r.Dir()) {
		dirs = append(dirs, r.Path(filepath.Base(d)))
	}
	return dirs
}

// tombstoneLimit returns the Lamport time up to which tombstones can be removed. Every host of the cluster has reported since then, and
// has reported that it has received the links of all others (an older marsd does not report that), so all know of the deletion. The
// original ignores hosts after a week, and they can restore what was deleted. Here a host that is gone for good has to be taken out
// (leave-cluster --host).
func tombstoneLimit(t status.Tree, node string, now symlinktree.Stamp, window time.Duration, force bool) symlinktree.Stamp {
	limit := now
	if !force {
		for _, h := range peersOf(t, "", node) {
			limit = min(limit, heardAllUntil(t, h, now))
		}
	}
	return limit - symlinktree.Stamp(window)
}

// tombstones removes tombstones older than limit from some directories. Those of addresses have to be older than ipLimit, too.
func tombstones(snap *symlinktree.Snapshot, dirs []string, limit, ipLimit symlinktree.Stamp) []op {
	var batch []op
	for _, dir := range dirs {
		for _, e := range snap.Dir(dir) {
			if e.IsDeleted() && e.Stamp < limit && (dir != "ips" || e.Stamp < ipLimit) {
				batch = append(batch, unlink(e.Path))
			}
		}
	}
	return batch
}

// planLinkPurge removes old tombstones. Without force those of addresses stay: they are few, and without them a host that was taken out
// would be in the cluster again when it comes back with its old tree.
func (s *session) planLinkPurge(dirs []string) []op {
	now := s.tree.Clock().Now()
	limit := tombstoneLimit(s.tree, s.node, now, s.opt.window, s.forced())
	var ipLimit symlinktree.Stamp
	if s.forced() {
		ipLimit = min(limit, now-symlinktree.Stamp(s.opt.keepBackups))
	}
	return tombstones(s.tree.Snapshot(), dirs, limit, ipLimit)
}

// planClearDeletion deletes the link that orders all members to delete the resource, once all hosts have received it. It is pure.
func planClearDeletion(t status.Tree, r symlinktree.Resource, limit symlinktree.Stamp) []op {
	if e, ok := t.Entry(r.DeletedPath()); ok && !e.IsDeleted() && e.Stamp < limit {
		return []op{del(e.Path)}
	}
	return nil
}

func (j *job) linkPurge() error {
	dirs, now := resourceDirs(j.tree, j.r), j.tree.Clock().Now()
	limit := tombstoneLimit(j.tree, j.node, now, j.opt.window, j.forced())
	batch := j.planLinkPurge(dirs)
	batch = append(batch, planPurgeNumbered(j.tree.Snapshot(), j.r, j.node, now, limit, j.opt.window)...)
	batch = append(batch, planClearDeletion(j.tree, j.r, limit)...)
	if len(status.Peers(j.tree, string(j.r))) == 0 {
		for _, dir := range dirs[1:] {
			batch = append(batch, rmdir(dir))
		}
		batch = append(batch, planRemoveResourceDir(j.tree.Snapshot(), j.r, j.logs().List(string(j.r)), limit)...)
	}
	return j.apply(batch)
}

// planRemoveResourceDir deletes the highest log number of a deleted resource, and in a later run its directory. That number keeps the
// logs of a new resource of this name apart from the old ones. It is not needed any more when all hosts know of the deletion: then all
// other tombstones and the logs are gone. It is pure.
func planRemoveResourceDir(snap *symlinktree.Snapshot, r symlinktree.Resource, logs []logfile.Info, limit symlinktree.Stamp) []op {
	if len(logs) > 0 {
		return nil
	}
	for _, dir := range resourceDirs(snap, r) {
		for _, e := range snap.Dir(dir) {
			if e.Path != r.MaxNrPath() || e.Stamp >= limit {
				return nil
			}
		}
	}
	if has(snap, r.MaxNrPath()) {
		return []op{del(r.MaxNrPath())}
	}
	return []op{rmdir(r.Dir())}
}

func linkPurgeVerb(_ context.Context, j *job) error { return j.linkPurge() }

// removeTemps removes temporary links that a crash has left behind.
func (s *session) removeTemps() error {
	if s.opt.dryRun {
		return nil
	}
	n, err := s.tree.RemoveTemp(s.opt.stuck)
	if n > 0 {
		s.detail("removed %d temporary links", n)
	}
	return err
}
