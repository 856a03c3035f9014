package ops

import (
	"cmp"
	"context"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/job"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/archive"
)

// maxReported is how many faults of one resource Check names.
const maxReported = 100

// CheckArchive returns an error for each object that is missing or damaged, and passes these findings to the writers. With
// read it reads all data.
func CheckArchive(ctx context.Context, s *control.Session, src RestoreSource, read bool) error {
	began, opened := s.Env.Now(), make(map[string]bool)
	err := checkEach(ctx, s, src, read, opened)
	if err != nil && refusal.CodeOf(err) != refusal.Invalid && !s.DryRun && src.StoredBefore == "" && src.Branch == "" && ctx.Err() == nil {
		for _, resource := range archivedIn(s, src) {
			if !opened[resource] { // its archive is gone, or cannot be read
				recordCheck(s, resource, read, began, err)
			}
		}
	}
	return err
}

// checkEach adds the resources whose archive it could open to opened.
func checkEach(ctx context.Context, s *control.Session, src RestoreSource, read bool, opened map[string]bool) error {
	return src.eachWithAccess(ctx, s, false, func(a *archive.Archive, target string, access archive.Access) (failure error) {
		opened[a.Resource()] = true
		if err := a.Choose(src.Branch); err != nil {
			return refusal.NotFound.New("marsadm archive list shows the branches", "%v", err)
		}
		began := s.Env.Now()
		defer func() {
			if !s.DryRun && src.StoredBefore == "" && ctx.Err() == nil {
				recordCheck(s, a.Resource(), read, began, failure)
			}
		}()
		if names := a.Foreign(); names != nil {
			s.Warn("%d files do not belong to the archive, such as %s", len(names), names[0])
		}
		progress, done := s.Progress(a.Resource() + " is checked")
		var faults []error
		checked, err := a.Check(ctx, read, progress, func(fault error) { faults = append(faults, fault) })
		done()
		if (err == nil || faults != nil) && !s.DryRun && src.StoredBefore == "" {
			if lost := passOn(ctx, s, a, target, access, err == nil); lost != "" && faults == nil {
				faults = append(faults, refusal.New("", "%s", lost))
			}
		}
		if restorePoints := a.MissingRestorePoints(ctx); restorePoints != nil {
			s.Warn("the archive does not have these restore points: %s", strings.Join(restorePoints, ", "))
		}
		lostBytes := a.BadBlocksInNewest(ctx).Bytes()
		continued, foreign := a.SplitOtherKeys(ctx)
		for _, name := range continued {
			s.Inform("%s: the branch %s has ended with a change of the key; --branch with the former key checks it", a.Resource(), name)
		}
		switch doubt := a.Doubt(ctx); {
		case err != nil || faults != nil:
			const hint = "the next backup, or the running archive, stores the affected blocks again. " +
				"Old recovery points keep their faults until they are pruned; restore --salvage gives the rest of one"
			total := refusal.New(hint, "%s has %d faults in %d objects", a.Resource(), len(faults), checked.Objects)
			return refusal.Join(append(faults[:min(len(faults), maxReported)], cmp.Or(err, total)))
		case len(a.Spans()) == 0:
			return refusal.New("", "%s has no complete recovery point", a.Resource())
		case doubt != "":
			return refusal.New("when verify finds the copies equal, run backup or archive wait", "the newest recovery point is not intact: %s", doubt)
		case lostBytes > 0:
			return refusal.New("the next image has them if they are repaired or written; restore --salvage gives the rest",
				"the newest image lacks %s that no member could read", wording.SizeText(lostBytes))
		case len(foreign) > 0:
			return refusal.Incomplete.New("check each --branch with its own key",
				"%d objects have no fault, but these branches were not checked: %s", checked.Objects, strings.Join(foreign, ", "))
		case !read:
			s.Inform("%s: all %d objects are present and have intact headers; --read checks their data, too", a.Resource(), checked.Objects)
		case !a.Decrypts():
			s.Inform("%s: all %d objects have right checksums, %s; only the restore key proves that they can be decrypted",
				a.Resource(), checked.Objects, wording.SizeText(checked.Bytes))
		default:
			s.Inform("%s: all %d objects are intact, %s", a.Resource(), checked.Objects, wording.SizeText(checked.Bytes))
		}
		return nil
	})
}

// passOnLimit is how long a check that has ended early waits for marsd.
const passOnLimit = 15 * time.Second

// passOn stores the findings of a complete check in the backup target. Otherwise only the writer on this node gets
// them.
func passOn(ctx context.Context, s *control.Session, a *archive.Archive, target string, access archive.Access, complete bool) (lost string) {
	if !complete {
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), passOnLimit)
		defer cancel()
		return tellWriter(limited, s, a, target, access, false)
	}
	err := a.StoreFaults(ctx, s.Env.Now())
	if err != nil {
		s.Warn("the backup target does not accept the result, so a writer learns it only from a check on its own node: %v", err)
	}
	return tellWriter(ctx, s, a, target, access, err == nil)
}

// tellWriter lets marsd look at the target at once, if this node writes to it. It returns a loss that marsd finds: only
// the writer knows whether the newest objects are missing.
func tellWriter(ctx context.Context, s *control.Session, a *archive.Archive, target string, access archive.Access, stored bool) (lost string) {
	s = s.For(a.Resource())
	if s.Open(rules.Access{}) != nil || !s.DaemonRuns() { // a check needs no cluster
		return ""
	}
	if schema.Archived.Of(s.Res, s.Node).Get(s.Tree).Target != target && !schema.BackedUp.Of(s.Res, s.Node).Exists(s.Tree) {
		return ""
	}
	var findings []string
	if !stored {
		findings = a.Findings(s.Node)
	}
	result, err := askArchiver(ctx, s, "marsd has the result", job.ArchiveOrder{Action: job.ArchiveLearn, Target: target}, access, findings...)
	if err != nil && stored {
		s.Warn("marsd learns the result only when it next lists the backup target: %v", err)
	} else if err != nil {
		s.Warn("marsd can lack the result, so repeat the check: %v", err)
	}
	return result.Lost
}
