package roleops

import (
	"strings"
	"time"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/rules"
	"mars/device/kernel"
	"mars/internal/format/schema"
)

// hiddenPatience is how long a hidden user may take to end by itself, as a file system after umount -l usually does.
const hiddenPatience = 10 * time.Second

// hiddenUserWatch follows a demotion. marsd meets a user that the kernel does not list only when it tries to remove the
// device, so after the command has checked the users and removed the designation.
type hiddenUserWatch struct {
	s      *control.Session
	old    string    // the primary
	since  time.Time // when it first reported such a user; zero: never
	warned bool
}

// check is for Session.Watching. It refuses the command of a person if a hidden user stays. A script is warned, and waits.
func (w *hiddenUserWatch) check() error {
	s := w.s
	if w.old == "" || s.Force {
		return nil
	}
	t := s.Tree.Snapshot()
	users := schema.DeviceUsers.Of(s.Res, w.old).Get(t)
	isHidden := strings.Contains(users, kernel.Users{Hidden: true}.String())
	mayBeHidden := schema.OnlyKernelWrites(users) // a hidden user looks like that while it has requests in flight
	if w.since.IsZero() && (isHidden || mayBeHidden) {
		w.since = s.Env.Clock()
	}
	if !isHidden || s.Env.Clock().Sub(w.since) < hiddenPatience {
		return nil
	}
	if s.Consent != nil {
		return rules.CheckUnused(t, s.Res, w.old, false)
	}
	if !w.warned {
		s.Warn("the device of %s on %s is %s; waiting until that user ends, or until --timeout", s.Res, w.old, users)
		w.warned = true
	}
	return nil
}

// keepsRole reports whether a hidden user has prevented the demotion.
func (w *hiddenUserWatch) keepsRole() bool {
	return !w.since.IsZero() && schema.IsPrimary.Of(w.s.Res, w.old).Get(w.s.Tree)
}
