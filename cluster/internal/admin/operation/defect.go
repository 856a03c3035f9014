package operation

import (
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/verify/verifystate"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// warnDefect warns if verify has found the copy of a host wrong. effect tells what the command makes of that.
func warnDefect(s *control.Session, host, effect string) {
	d := verifystate.Verdicts(s.Tree, s.Res, symlinktree.Members(s.Tree, s.Res))[host].Defect
	if d.Kind == schema.DefectOdd || d.Kind == schema.DefectUnreadable {
		s.Warn("verify has found %s of the copy of %s on %s wrong or unreadable: %s. "+
			"marsadm verify --repair %s corrects the copy", status.SizeText(d.Bytes), s.Res, host, effect, s.Res)
	}
}

// WarnServesDefect is warnDefect for a host that becomes primary.
func WarnServesDefect(s *control.Session) { warnDefect(s, s.Host, "applications will read that part") }

// WarnCopiesDefect is warnDefect for the source of a full sync.
func WarnCopiesDefect(s *control.Session) {
	warnDefect(s, schema.Primary.Of(s.Res).Get(s.Tree), "a full sync copies wrong content")
}
