package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/control"
	"mars/cluster/model/member"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/cluster/model/verifystate"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// comparingArchives returns the members that compare their backup targets with their disks.
func comparingArchives(c *status.Context) []string {
	return lists.Filter(status.Members(c.Tree, c.Res), func(m string) bool {
		return schema.ArchivesCompared.Of(c.Resource(), m).Get(c.Tree).Running && !c.Silent(m)
	})
}

// comparesTargets reports whether a member has published that a scrub compares its archive or its backups.
func comparesTargets(s *control.Session, m string) bool {
	return schema.Archived.Of(s.Res, m).Get(s.Tree).Comparable || schema.BackedUp.Of(s.Res, m).Get(s.Tree).Comparable
}

// awaitArchives waits until the members that have taken part in a scrub have compared their backup targets, too.
func awaitArchives(ctx context.Context, s *control.Session, token schema.VerifyToken) error {
	writers := lists.Filter(status.Members(s.Tree, string(s.Res)), func(m string) bool {
		v := member.Read(s.Tree, s.Res, m).OwnVerdict()
		return v.Order >= token && v.Outcome != schema.CopySkipped && comparesTargets(s, m)
	})
	if len(writers) == 0 {
		return nil
	}
	began := s.Env.Clock()
	return s.Await(ctx, s.Where(), "the archives and backups are compared", statusDirs(s), func(t *symlinktree.Snapshot) (bool, string) {
		running := comparingArchives(s.Status())
		open := lists.Filter(writers, func(m string) bool {
			if slices.Contains(running, m) {
				return true
			}
			notBegun := schema.ArchivesCompared.Of(s.Res, m).Get(t).Order < token
			return notBegun && s.Env.Clock().Sub(began) < s.Window
		})
		return len(open) == 0, "those of " + strings.Join(open, ", ")
	})
}

// reportArchives tells the result for each backup target of each member. It returns an error for a backup that is not
// intact, for a comparison that has failed, and for a target that differs, unless a repair was requested and marsd
// stores the right content by itself.
func reportArchives(s *control.Session, order schema.VerifyOrder) (err error) {
	c := s.Status()
	for _, a := range c.Archives(status.Members(c.Tree, c.Res)...) {
		result := schema.ArchivesCompared.Of(s.Res, a.Host).Get(c.Tree)
		backup := policy.BackupIn(c.Tree, s.Res, a.Host, a.Target)
		if result.Order < order.Token || result.Running {
			result, backup = schema.ArchiveComparison{}, policy.Backup{}
		}
		what := "archive"
		outcome := result.Archive
		cure := fmt.Sprintf("marsadm archive wait %s", s.Res)
		if a.Keep == 0 {
			what = "backup"
			outcome = backup.Compared
			cure = fmt.Sprintf("marsadm backup %s %s", s.Res, input.ShellWord(status.Printable(a.Target)))
		}
		what = fmt.Sprintf("the %s of %s in %s", what, a.Host, status.Printable(a.Target))
		v := member.Read(c.Tree, s.Res, a.Host).OwnVerdict()
		notIntact := func(cause string) {
			s.Inform("%s: not intact, because %s", what, cause)
			err = cmp.Or(err, refusal.Incomplete.New(fmt.Sprintf("on %s: %s", a.Host, cure), "%s is not intact", what))
		}
		switch {
		case outcome != schema.CopyDifferent && backup.Problem == policy.TargetAway: // as a disk that is kept in a safe
			s.Warn("%s was not compared: %s", what, backup.Problem)
		case outcome != schema.CopyDifferent && backup.Problem != "":
			notIntact(status.Printable(backup.Problem))
		case outcome == schema.CopyEqual && backup.Unlisted:
			s.Inform("%s: was stored from the same content; only archive check has the secrets to look at its objects", what)
		case outcome == schema.CopyEqual:
			s.Inform("%s: equal", what)
		case outcome == schema.CopyDifferent:
			s.Inform("%s: different, because the disk has changed outside of the log", what)
			if !order.Mode.Repairs() || a.Keep == 0 {
				err = refusal.Different.New(fmt.Sprintf("on %s: %s stores the content of the disk", a.Host, cure), "%s differs from the disks", what)
			}
		case verifystate.HasWrongContent(v) || v.Outcome == schema.CopyRepaired:
			s.Warn("%s was made from a copy that has differed, so its recovery points before the repair can have wrong blocks", what)
		case backup.LostBytes > 0:
			notIntact(policy.LacksSectors)
		case outcome == schema.CopyUnproven:
			s.Inform("%s: not proven, because it has no digests of a healthy copy; --full gives it some", what)
		default:
			s.Warn("%s was not compared; the log of marsd on %s has the cause", what, a.Host)
			if comparesTargets(s, a.Host) {
				err = cmp.Or(err, refusal.Incomplete.New("remove the cause, and repeat the command", "%s was not compared", what))
			}
		}
	}
	return err
}
