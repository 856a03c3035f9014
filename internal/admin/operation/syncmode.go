package operation

import (
	"mars/internal/admin/change"
	"mars/internal/admin/control"
)

// warnFlushWaits warns if too few members can confirm a FLUSH on primary once batch has been applied. It asks the
// conditions of package status about that future tree, so the warning agrees with what why will show.
func warnFlushWaits(s *control.Session, primary string, batch []change.Op) {
	c := s.Status()
	if primary == "" || c.Value(s.Res.SyncModePath()) == "" {
		return
	}
	c.Tree, c.Host = change.After(c.Tree, batch...), primary
	for _, f := range c.Findings(c.Report(primary)) {
		if f.Name == "flush-will-wait" || f.Name == "flush-waits" {
			s.Warn("%s: afterwards no FLUSH is answered, and applications stand still: %s. To let %s answer alone: marsadm set-sync-mode %s async", s.Res, f.Problem, primary, s.Res)
		}
	}
}

// warnStopsConfirming is warnFlushWaits for a batch after which the session's host confirms no FLUSH of another primary.
func warnStopsConfirming(s *control.Session, batch []change.Op) {
	if p := s.Status().Designated(); p != s.Host {
		warnFlushWaits(s, p, batch)
	}
}
