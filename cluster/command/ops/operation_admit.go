package ops

import (
	"context"
	"errors"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/refusal"
	"mars/symlinktree"
)

// admit returns when an operation may start, or refuses it; see package exclusion. It leaves out the running operations
// that ignore accepts, and those of unreachable hosts, whose links can be out of date.
func admit(ctx context.Context, s *control.Session, starts exclusion.Kind, ignore ...func(exclusion.Operation) bool) error {
	find := func(t *symlinktree.Snapshot) *exclusion.Conflict {
		return exclusion.Check(t, s.Res, starts, func(op exclusion.Operation) bool {
			stale := op.Kind == exclusion.Rewind && op.Host != s.Node && s.Status().Silent(op.Host)
			return stale || slices.ContainsFunc(ignore, func(f func(exclusion.Operation) bool) bool { return f(op) })
		})
	}
	if c := find(s.Tree.Snapshot()); c == nil || c.Verdict == exclusion.Refuse {
		return rules.RefuseConflict(c)
	}
	return s.AwaitChecked(ctx, "no other operation is in the way", func(t *symlinktree.Snapshot) (bool, string, error) {
		c := find(t)
		if c != nil && c.Verdict == exclusion.Wait {
			return false, c.Text, nil
		}
		return c == nil, "", rules.RefuseConflict(c)
	})
}

// leaveGrace is how long a command waits until the other nodes know that a host has left.
const leaveGrace = 10 * time.Second

// withHint adds a hint to the error of a wait that has reached its time-out.
func withHint(err error, hint string) error {
	if late, ok := errors.AsType[*refusal.TimeoutError](err); ok {
		late.Hint = hint
	}
	return err
}
