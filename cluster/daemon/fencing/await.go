package fencing

import (
	"context"

	"mars/internal/sys/wait"
	"mars/logfile"
)

// AwaitConfirmed waits until the rules would allow the answer to a FLUSH of the log up to end. It is for the records that
// marsd writes itself.
func (g *Enforcer) AwaitConfirmed(ctx context.Context, end logfile.Position) error {
	for {
		changed := g.changed.Wait()
		allowed, err := g.allowsFlush(end)
		if allowed || err != nil {
			return g.result(err)
		}
		if err := wait.For(ctx, changed); err != nil {
			return err
		}
	}
}

// allowsFlush reports whether the present rules allow the answer to a FLUSH of the log up to end, or why it fails.
func (g *Enforcer) allowsFlush(end logfile.Position) (allowed bool, err error) {
	switch r := g.rules.Load(); {
	case r != nil && r.Deposed:
		return false, errDeposed
	case r == nil || r.confirms(end, g.Now()):
		return true, nil
	case g.abandoned.Load():
		return false, errStops
	}
	return false, nil
}
