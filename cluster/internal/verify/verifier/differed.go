package verifier

import (
	"mars/cluster/internal/owned"
	"mars/cluster/internal/verify/verifystate"
	"mars/internal/format/extent"
	"mars/internal/format/schema"
	"mars/internal/format/snapshot"
	"mars/logfile"
)

// A member saves what a repair or a full sync overwrites, so wrong content stays in its past after its verdict is cleared.
// The link Differed records up to which position; see verifystate.CheckPast.

// hasDiffered reports whether the copy of m had wrong content up to the comparison that has found the verdicts after. A forced
// repair from a copy that differs declares all others wrong.
func hasDiffered(m string, order schema.VerifyOrder, before, after verdicts) bool {
	wrong := func(m string) bool {
		return verifystate.HasWrongContent(before[m]) || verifystate.HasWrongContent(after[m])
	}
	return wrong(m) || order.Mode == schema.VerifyForce && wrong(order.Host)
}

// recordDiffered publishes that the moments of m before a position can have wrong content. The link never goes back.
func (e *env) recordDiffered(m string, until logfile.Position) error {
	if link := owned.By(e.r, schema.Differed.Of(e.r.Res, m)); extent.After(until, link.Read().V) {
		return link.Set(until)
	}
	return nil
}

// afterOwnPast returns a position after all moments that this node keeps; zero if it keeps none.
func (e *env) afterOwnPast() (after logfile.Position) {
	for _, p := range snapshot.PastOf(e.cfg.Snapshots).Timeline().Points {
		end := p.End().At
		if end.Offset++; extent.After(end, after) {
			after = end
		}
	}
	return after
}
