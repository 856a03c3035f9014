package roleops

import (
	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// WarnFlushWaits warns if too few members can confirm a FLUSH on primary once batch has been applied. It asks the
// conditions of package status about that future tree, so the warning agrees with what why will show.
func WarnFlushWaits(s *control.Session, primary string, batch []change.Op) (warned bool) {
	c := s.Status()
	if primary == "" || !schema.SyncMode.Of(s.Res).Exists(c.Tree) {
		return false
	}
	c.Tree, c.Host = change.After(c.Tree, batch...), primary
	for _, f := range c.Findings(c.Report(primary)) {
		if f.Name == "flush-will-wait" || f.Name == "flush-waits" {
			s.Warn("%s: afterwards no FLUSH is answered, and applications block: %s. To let %s answer alone: "+
				"marsadm set-sync-mode %s async", s.Res, f.Problem, primary, s.Res)
			return true
		}
	}
	return false
}

// WarnStopsConfirming is warnFlushWaits for a batch after which the session's host confirms no FLUSH of another primary.
func WarnStopsConfirming(s *control.Session, batch []change.Op) {
	if p := s.Status().Designated(); p != s.Host {
		WarnFlushWaits(s, p, batch)
	}
}

// SetSyncMode sets what a FLUSH of the primary waits for. It refuses a mode that needs more members, unless forced.
func SetSyncMode(s *control.Session, m symlinktree.SyncMode) error {
	if others := len(symlinktree.Members(s.Tree, s.Res)) - 1; m.Members > others {
		what := "every FLUSH will wait the whole time without gaining a copy"
		if m.Patience == 0 {
			what = "no FLUSH will be answered"
		}
		if !s.Force {
			return refusal.New("marsadm join-resource on another node first, or --force",
				"it has %d members beside the primary, %d are asked for: %s", others, m.Members, what)
		}
		s.Warn("it has %d members beside the primary, %d are asked for: %s", others, m.Members, what)
	}
	return s.Apply([]change.Op{change.Set(schema.SyncMode.Of(s.Res).To(m))})
}
