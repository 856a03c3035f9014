package operation

import (
	"context"
	"errors"

	"mars/internal/admin/change"
	"mars/internal/admin/control"
	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
	"mars/internal/loss"
	"mars/internal/schema"
	"mars/internal/verifystate"
)

// The new replica of a move is a copy of the primary, not of the old replica. This file keeps a move from deleting what
// only the old one has.

// compareMoved verifies the resource before a move deletes pool disks. A refused verify is no error: planOldDisks
// keeps disks that were not compared.
func compareMoved(ctx context.Context, s *control.Session, m rules.Move) error {
	for joins := true; joins && rules.NeedsComparison(s.Tree, s.Res, m); {
		if c := s.Status(); c.Silent(m.From) || !schema.IsAttached.Of(s.Res, m.From).Get(s.Tree) || rules.CheckVerifier(c) != nil {
			return nil
		}
		joins = verifystate.Read(s.Tree, s.Res).Active() // that verify can have begun without the new replica
		order, err := orderVerify(ctx, s, schema.VerifyCompare, "")
		if err == nil {
			err = awaitVerify(ctx, s, order.Token)
		}
		if _, refused := errors.AsType[*refusal.Error](err); refused {
			s.Warn("the copies of %s were not compared: %v", s.Res, err)
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// lossOfMove returns what is lost when a new replica replaces the old one; nothing if it replaces none, as in a cancellation.
func lossOfMove(s *control.Session, by schema.PlacedReplica) loss.Account {
	return loss.Of(s.Tree.Snapshot(), s.Res, loss.Replacement(by), s.Env.Now())
}

// planOldDisks releases the pool disks of the old replica, or keeps them if they can have the only right content.
func planOldDisks(s *control.Session, m rules.Move) []change.Op {
	if rules.NeedsComparison(s.Tree, s.Res, m) || len(lossOn(s, loss.RightBlocks|loss.TiedBlocks, m.From)) > 0 {
		s.Warn("%s keeps its disks of %s, because verify has not proven the copy of %s equal to them", m.From, s.Res, m.To)
		return rules.PlanKeepMoved(s.Tree, s.Res, m.From)
	}
	return rules.PlanReleaseMoved(s.Tree, s.Res, m.From)
}
