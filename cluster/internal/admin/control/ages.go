package control

import (
	"time"

	"mars/cluster/internal/state/machine"
	"mars/symlinktree"
)

func (s *Session) ages() *machine.Ages {
	return machine.NewAges(s.Env.FS, s.Tree.Root(), s.Node, s.Env.Now)
}

// Age returns how long ago a link with that stamp was written.
func (s *Session) Age(stamp symlinktree.Stamp) time.Duration {
	return s.ages().OfLink(stamp, s.Tree.Clock().Now())
}

// StampBefore returns the newest stamp of links that have at least that age.
func (s *Session) StampBefore(age time.Duration) symlinktree.Stamp {
	return s.ages().Links().Before(age, s.Tree.Clock().Now())
}

// TimeBefore is StampBefore for the times of files. A clock that was set forward does not make them older.
func (s *Session) TimeBefore(age time.Duration) time.Time {
	return time.Unix(0, min(s.Env.Now().Add(-age).UnixNano(), int64(s.StampBefore(age))))
}
