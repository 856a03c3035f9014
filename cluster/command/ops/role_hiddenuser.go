package ops

import (
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/device/kernel"
	"mars/internal/format/schema"
)

// hiddenTimeout is how long a hidden user may take to end by itself, as a file system after umount -l usually does.
const hiddenTimeout = 10 * time.Second

// reportUnreachable is how long the reports of marsd can lack a hidden user that stays: each attempt to demote has to
// meet it again.
const reportUnreachable = 10 * time.Second

// hiddenUserWatch follows a demotion. marsd meets a user that the kernel does not list only when it tries to remove the
// device, so after the command has checked the users and removed the designation.
type hiddenUserWatch struct {
	s      *control.Session
	old    string    // the primary
	since  time.Time // when it first reported such a user; zero: never
	seen   time.Time // when it last did
	warned bool
}

// check watches a wait (Session.Watching). If a hidden user stays, it refuses the command of a person; a script is
// warned, and waits.
func (w *hiddenUserWatch) check() error {
	s := w.s
	if w.old == "" || s.Force {
		return nil
	}
	t := s.Tree.Snapshot()
	users := schema.DeviceUsers.Of(s.Res, w.old).Get(t)
	if !strings.Contains(users, kernel.Users{Hidden: true}.String()) {
		return nil
	}
	w.seen = s.Env.Clock()
	if w.since.IsZero() {
		w.since = w.seen
	}
	if w.seen.Sub(w.since) < hiddenTimeout {
		return nil
	}
	if s.Prompt != nil {
		return rules.CheckUnused(t, s.Res, w.old, false)
	}
	if !w.warned {
		s.Warn("the device of %s on %s is %s; waiting until that user ends, or until --timeout", s.Res, w.old, users)
		w.warned = true
	}
	return nil
}

// keepsRole reports whether a hidden user still prevents the demotion. A slow demotion goes on after the command.
func (w *hiddenUserWatch) keepsRole() bool {
	isBlocked := !w.seen.IsZero() && w.s.Env.Clock().Sub(w.seen) < reportUnreachable
	return isBlocked && schema.IsPrimary.Of(w.s.Res, w.old).Get(w.s.Tree)
}
