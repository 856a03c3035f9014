package ops

import (
	"errors"
	"fmt"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/loss"
)

// ErrLossy ends a lossless invalidation before it discards the replica. The disk can be closed by then, and the caller
// has to open it again.
var ErrLossy = errors.New("it could lose data")

// refuseLossOfContent is asked before the disk is closed.
func (u Unattended) refuseLossOfContent(s *control.Session) error {
	if !u.Lossless {
		return nil
	}
	dropsWrites := u.SaveLost == nil && hasWritesOnlyHere(s)
	lost := loss.Resync{Res: s.Res, Host: s.Host}.Content(s.Tree.Snapshot(), dropsWrites, s.Env.Now())
	return refuseLoss(s, lost)
}

// refuseLossOfPast is asked when marsd has taken the pre-resync snapshot, or has failed to.
func (u Unattended) refuseLossOfPast(s *control.Session, taken bool) error {
	if !u.Lossless {
		return nil
	}
	names, _ := rules.LiveSnapshots(s.Tree, s.Res, s.Host)
	outcome := loss.PreResync{Taken: taken, Needed: u.NeedsKept(), Snapshots: names}
	lost := loss.Resync{Res: s.Res, Host: s.Host}.Past(s.Tree.Snapshot(), outcome, s.Env.Now())
	return refuseLoss(s, lost)
}

func refuseLoss(s *control.Session, lost loss.Account) error {
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s loses %v", ErrLossy, s.Res, lost)
}
