package forward

import (
	"cmp"
	"slices"

	"mars/internal/format/schema"
)

// rights decides which opening may write. It has no clock: only an order takes the right from a silent node.
type rights struct {
	orders    map[string]schema.Opening // by node
	writer    uint64                    // as in the current log
	inherited bool                      // see Gate.Inherit
	unused    bool                      // the device of the primary has no users
}

// claim is an opening that is connected to the primary.
type claim struct {
	node    string
	opening uint64
	local   bool // on the primary
	held    bool // see hello
	regrant bool // likewise
	writing bool // a write waits for the right
}

// withPrimary reports whether the device of the primary may write without an opening.
func (r *rights) withPrimary() bool { return r.writer == 0 || r.inherited }

// mayWrite is also true for an opening that continues the device of the primary, before a log names it.
func (r *rights) mayWrite(c claim) bool {
	return r.writer == c.opening || r.withPrimary() && c.local && !c.held && !r.orders[c.node].Migrate
}

// mayTake reports whether an opening gets the right when it writes.
func (r *rights) mayTake(c claim) bool {
	switch order := r.orders[c.node]; {
	case c.held && !c.regrant || c.opening == r.writer:
		return false
	case order.Migrate:
		return c.opening > r.writer
	case r.withPrimary():
		return c.local || r.unused && !order.Auto
	default:
		return !order.Auto && !r.any(func(o schema.Opening) bool { return o.ID == r.writer })
	}
}

// next returns the opening that should have the right.
func (r *rights) next(claims []claim) uint64 {
	slices.SortFunc(claims, func(a, b claim) int { return cmp.Compare(a.opening, b.opening) })
	for _, c := range claims {
		order := r.orders[c.node]
		precedes := func(o schema.Opening) bool { return o.ID < c.opening }
		awaitsWrite := order.Closing || order.Migrate && (r.withPrimary() || r.any(precedes))
		if r.mayTake(c) && (c.writing || !awaitsWrite) {
			return c.opening
		}
	}
	// A user of the primary's device can have cached what the writer has replaced since.
	if r.inherited || r.unused && !r.any(func(o schema.Opening) bool { return o.ID == r.writer || o.ID > r.writer && !o.Auto }) {
		return 0
	}
	return r.writer
}

func (r *rights) any(is func(schema.Opening) bool) bool {
	for _, o := range r.orders {
		if is(o) {
			return true
		}
	}
	return false
}
