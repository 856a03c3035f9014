package ops

import (
	"slices"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/internal/format/schema"
)

// sparingSuccessor returns the session for the links of a deletion. Unreachable nodes may have deleted the resource
// already, and have created another one with its name. So the tombstones of shared links, and of the links of these
// nodes, get the time of the last contact. The ID in the link deleted removes the resource there only if it is still
// the same one.
func sparingSuccessor(s *control.Session) *control.Session {
	gap := s.Unreachable()
	id := max(schema.ResourceID.Of(s.Res).Get(s.Tree), schema.Deleted.Of(s.Res).Get(s.Tree))
	if len(gap.Hosts) == 0 || id <= schema.DeletedWithoutID {
		return s
	}
	return s.Backdating(gap.Since, func(at schema.Place) bool {
		switch at.Row {
		case schema.Deleted.Row, schema.Deleting.Row, schema.Release.Row, schema.Log.Row: // they name what they delete
			return false
		}
		return at.Host == "" || slices.Contains(gap.Hosts, at.Host)
	})
}

// DeleteRemains deletes the links that a deletion has spared, although they belong to the deleted resource. It does
// nothing while links from before the deletion can be missing, because a part of a successor looks like remains.
func DeleteRemains(s *control.Session) error {
	decided := schema.Deleted.Of(s.Res).Read(s.Tree).Stamp
	if !membership.HasRemains(s.Tree, s.Res) || !s.KnowsAllUntil(decided) {
		return nil
	}
	if _, err := s.Tree.Rescan(rules.ResourceDirs(s.Tree, s.Res)...); err != nil {
		return err
	}
	t := s.Tree.Snapshot()
	if !membership.HasRemains(t, s.Res) {
		return nil
	}
	return applyAsDecided(sparingSuccessor(s), rules.PlanDelete(t, s.Res, nil), decided)
}
