package ops

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// cronWait limits how long cron waits for current positions before it deletes logs.
const cronWait = 7 * time.Second

// Cron rotates and deletes logs, and removes old links: of the resources in list, or of all if list is empty. With
// autoclean it also deletes links of that age that belong to hosts outside the cluster.
func Cron(ctx context.Context, s *control.Session, list []string, autoclean time.Duration) error {
	all := len(list) == 0
	if all {
		list = status.ResourcesOf(s.Tree, s.Host)
	}
	var errs refusal.List
	note := func(err error, res string) {
		if err != nil {
			errs = append(errs, refusal.Named(err, s.Command, res, s.Host))
		}
	}
	note(s.Apply(append([]change.Op{change.Set(schema.AdmVersion.Of(s.Node).To(rules.TreeVersion))},
		planLinkPurge(s, rules.GlobalDirs(s.Tree))...)), "")
	note(s.Apply(rules.PlanDeparted(s.Tree.Snapshot(), s.Node, s.StampBefore(2*s.Window))), "")
	note(s.Apply(rules.PlanForgetFinished(s.Tree.Snapshot(), s.Node, s.StampBefore(schema.UnfinishedLife))), "")
	note(removeTemps(s), "")
	keepLogSpace(s)
	for _, res := range status.Resources(s.Tree) { // also those that this node has left
		if all || slices.Contains(list, res) {
			note(errors.Join(deleteDiscarded(s.For(res)), deleteKept(s.For(res))), res)
		}
	}
	for _, res := range rules.Purgeable(s.Tree, list, !all) {
		s := s.For(res)
		note(s.Apply(rules.PlanLeftoverLogs(s.Tree.Snapshot(), s.Res, deletableLogs(s), s.TimeBefore(2*s.Window))), res)
		note(s.Apply(rules.PlanForgetReleases(s.Tree, s.Res)), res)
		note(linkPurge(s), res)
	}
	s.Units.RemoveStale(ctx, s)
	for _, res := range list {
		s := s.For(res)
		why, err := rotateLog(s)
		if why != "" {
			s.Detail("%s: not rotated: %s", res, why)
		}
		note(err, res)
	}
	fetchPositions(ctx, s)
	for _, res := range list {
		s := s.For(res)
		why, err := deleteOldLogs(s, false)
		if why != "" {
			s.Detail("%s: log deletion stopped: %s", res, why)
		}
		note(err, res)
		note(compactLinks(s), res)
	}
	if autoclean > 0 {
		for _, res := range list {
			note(s.Apply(rules.PlanAutoclean(s.Tree.Snapshot(), symlinktree.Resource(res), s.StampBefore(autoclean))), res)
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return errs
}

// deleteDiscarded deletes the logs of discarded branches that marsd has moved aside more than --keep-backup-hours ago.
func deleteDiscarded(s *control.Session) error {
	list, err := lineage.ListDiscarded(s.Env.FS, filepath.Join(s.Tree.Root(), s.Res.Dir()))
	var batch []change.Op
	for _, l := range list {
		if !l.At.After(s.TimeBefore(s.KeepBackups)) {
			batch = append(batch, change.RemoveFile(filepath.Join(s.Res.Dir(), l.FileName())))
		}
	}
	return errors.Join(err, s.Apply(batch))
}

// fetchPositions asks all members for their current positions before logs are deleted. Without marsd the known
// positions are used: they can only be too old, and then fewer logs are deleted.
func fetchPositions(ctx context.Context, s *control.Session) {
	if !s.DaemonRuns() || s.DryRun {
		return
	}
	ctx, cancel := s.Within(ctx, cronWait)
	defer cancel()
	if _, err := s.WaitCluster(ctx, "", control.ExchangeChanges); err != nil {
		s.Detail("cron goes on with what is known: %v", err)
	}
}

// planLinkPurge plans the removal of old links with the settings of the session.
func planLinkPurge(s *control.Session, dirs []string) []change.Op {
	return rules.PlanLinkPurge(s.Tree.Snapshot(), dirs, s.Node, s.Tree.Clock().Now(), s.StampBefore(s.KeepBackups), s.Window, s.Force)
}

func linkPurge(s *control.Session) error {
	if membership.Unreleased(s.Tree, s.Res, s.Node) {
		return nil // marsd needs the tombstones to clean up
	}
	dirs, now := rules.ResourceDirs(s.Tree, s.Res), s.Tree.Clock().Now()
	limit := rules.TombstoneLimit(s.Tree, s.Node, now, s.Window, s.Force)
	batch := planLinkPurge(s, dirs)
	batch = append(batch, rules.PlanPurgeNumbered(s.Tree.Snapshot(), s.Res, s.Node, now, limit, s.Window)...)
	batch = append(batch, rules.PlanClearDeletion(s.Tree, s.Res, limit)...)
	if len(status.Peers(s.Tree, string(s.Res))) == 0 {
		last := rules.PlanRemoveResourceDir(s.Tree.Snapshot(), s.Res, s.Logs().List(string(s.Res)), limit)
		if len(last) > 0 {
			batch = append(batch, planRemoveLocal(s)...)
		}
		for _, dir := range dirs[1:] {
			batch = append(batch, change.Rmdir(dir))
		}
		batch = append(batch, last...)
	}
	return s.Apply(batch)
}

// keptFiles outlast a membership.
var keptFiles = []*schema.Row{schema.MemberFile.Row, schema.SamplesFile.Row, schema.SystemdTrigger.Row, schema.RepairFile.Row}

// planRemoveLocal removes what this node has kept for itself about a deleted resource. Unknown files stay.
func planRemoveLocal(s *control.Session) (batch []change.Op) {
	for _, dir := range []string{s.Res.Dir(), schema.MemberLocalDir.Of(s.Res, s.Node).Path} {
		entries, _ := s.Env.FS.ReadDir(filepath.Join(s.Tree.Root(), dir)) // the next run tries again
		for _, e := range entries {
			path := filepath.Join(dir, e.Name())
			switch at := schema.Find(path); {
			case e.Type() == fs.ModeSymlink && dir != s.Res.Dir():
				batch = append(batch, change.Unlink(path))
			case at.Traits.Has(schema.EndsWithMember), slices.Contains(keptFiles, at.Row):
				batch = append(batch, change.RemoveFile(path))
			}
		}
	}
	return batch
}

// PurgeLinks removes old tombstones of the resource.
func PurgeLinks(_ context.Context, s *control.Session) error { return linkPurge(s) }

// removeTemps removes temporary links that a crash has left.
func removeTemps(s *control.Session) error {
	if s.DryRun {
		return nil
	}
	n, err := s.Tree.RemoveTemp(s.Stuck)
	if n > 0 {
		s.Detail("removed %d temporary links", n)
	}
	return err
}

// keepLogSpace takes back the space that discards have freed in the image of the root, if setup has made one.
func keepLogSpace(s *control.Session) {
	image := rootImageBelow(s.Tree.Root())
	if image == "" || s.DryRun {
		return
	}
	if err := AllocateRootImage(image); err != nil {
		s.Warn("the space for the logs is not reserved, so they fail when the pool is full; make room there: %v", err)
	}
}
