package ops

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// FinishEnds completes the decided deletions and departures of members that chosen accepts, and deletes the links of
// obsolete ones. It needs no lock, and changes nothing of a later resource or membership.
func FinishEnds(s *control.Session, chosen func(membership.End) bool) error {
	if len(membership.Ends(s.Tree, s.Res)) == 0 {
		return nil
	}
	logs := s.Logs().List(string(s.Res)) // before the links: a later log is created after the link of the end is deleted
	if _, err := s.Tree.Rescan(rules.ResourceDirs(s.Tree, s.Res)...); err != nil {
		return err
	}
	for _, end := range membership.Ends(s.Tree, s.Res) {
		if !chosen(end) {
			continue
		}
		if err := finishEnd(s, end, logs); err != nil {
			return err
		}
	}
	return nil
}

// repeatEnd repeats a deletion or a departure that is already decided. Other nodes may have begun a successor since.
func repeatEnd(ctx context.Context, s *control.Session, end membership.End) error {
	same := func(e membership.End) bool { return e.Host == end.Host }
	if err := FinishEnds(s, same); err != nil || s.DryRun {
		return err
	}
	letRelease(ctx, s)
	return FinishEnds(s, same)
}

func finishEnd(s *control.Session, end membership.End, logs []logfile.Info) error {
	last := change.Delete(end.Link.Path)
	switch {
	case end.State == membership.Announced:
		return nil
	case end.State == membership.Obsolete:
		return applyAsDecided(s, []change.Op{last}, change.JustAfter(end.Link.Stamp))
	case end.Host == "":
		if holdsLogs(s) {
			logs = nil
		}
		return applyAsDecided(sparingSuccessor(s), rules.PlanDeletion(s.Tree.Snapshot(), s.Res, logs), end.Stamp)
	}
	if err := applyAsDecided(s, planLeave(s.On(end.Host)), end.Stamp); err != nil || writesBack(s) {
		return err
	}
	return applyAsDecided(s, append(rules.PlanPurge(s.Tree.Snapshot(), s.Res, end.Host, logs, false), last), end.Stamp)
}

// applyAsDecided applies rules.AsDecided. A link that gets a newer value meanwhile stays.
func applyAsDecided(s *control.Session, batch []change.Op, decided symlinktree.Stamp) error {
	for attempts := len(batch); ; attempts-- {
		err := s.Apply(rules.AsDecided(s.Tree, batch, decided))
		if !errors.Is(err, symlinktree.ErrStale) || attempts == 0 {
			return err
		}
		if _, err := s.Tree.Rescan(rules.ResourceDirs(s.Tree, s.Res)...); err != nil {
			return err
		}
	}
}

// writesBack reports whether marsd of this node can still need the logs of an ended membership for its disk.
func writesBack(s *control.Session) bool {
	return membership.Unreleased(s.Tree, s.Res, s.Node) && s.DaemonExists()
}

// holdsLogs reports whether marsd of this node can still need the logs of a membership that is about to end.
func holdsLogs(s *control.Session) bool {
	return membership.Holds(s.Tree, s.Res, s.Node) && s.DaemonExists()
}

// deletableLogs returns the logs of the resource on this node; none while marsd closes an ended membership.
func deletableLogs(s *control.Session) []logfile.Info {
	if writesBack(s) {
		return nil
	}
	return s.Logs().List(string(s.Res))
}

// awaitRelease waits until marsd of this node has written back, closed and cleaned up an ended membership. It refuses
// while the device is open. A marsd that does not run cleans up at its start.
func awaitRelease(ctx context.Context, s *control.Session) error {
	dir := schema.MemberLocalDir.Of(s.Res, s.Node).Path
	if _, err := s.Tree.Rescan(dir); err != nil || !writesBack(s) {
		return err
	}
	began := s.Env.Clock()
	s = s.Watching(func() error {
		if membership.InUse(s.Tree, s.Res, s.Node) && s.Env.Clock().Sub(began) >= closeGrace {
			return refusal.InUse.New("close that device (umount, disconnect), and repeat the command",
				"a client on %s still has the device of the former replica open", s.Node)
		}
		return nil
	})
	return s.Await(ctx, s.Where(), "marsd has closed the former replica", []string{dir}, func(*symlinktree.Snapshot) (bool, string) {
		return !writesBack(s), fmt.Sprintf("marsd on %s still uses its disk", s.Node)
	})
}

// finishDeletion prepares the creation of a resource: it completes a deletion that was decided.
func finishDeletion(s *control.Session) error {
	if err := FinishEnds(s, func(e membership.End) bool { return e.Host == "" }); err != nil {
		return err
	}
	return DeleteRemains(s)
}

// cancelDeletion cancels a deletion that was only announced. A creation calls it when its checks have passed.
func cancelDeletion(s *control.Session) error {
	if end := membership.Deletion(s.Tree, s.Res); end.State == membership.Announced {
		s.Inform("an unfinished deletion of %s is cancelled", s.Res)
		return s.Apply(planCancelDeletion(s, end.Ending))
	}
	return nil
}

// finishMembership prepares the next membership of the host: it completes or cancels the end of the last one.
func finishMembership(ctx context.Context, s *control.Session) error {
	if end := membership.Leave(s.Tree, s.Res, s.Host); end.State == membership.Announced {
		s.Inform("an unfinished leave-resource of %s is cancelled", s.Host)
		if err := s.Apply([]change.Op{change.Delete(end.Link.Path)}); err != nil {
			return err
		}
	}
	if s.Host == s.Node {
		if err := awaitRelease(ctx, s); err != nil {
			return err
		}
	}
	if _, err := s.Tree.Rescan(rules.ResourceDirs(s.Tree, s.Res)...); err != nil {
		return err
	}
	return FinishEnds(s, func(e membership.End) bool { return e.Host == s.Host })
}
