package forward

import (
	"cmp"
	"slices"

	"mars/internal/format/schema"
)

// rights decides which attachment may write. It has no clock: only a request takes the right from an unreachable node.
type rights struct {
	orders    map[string]schema.Attachment // by node
	writer    uint64                       // as in the current log
	inherited bool                         // see WriterLock.Inherit
	unused    bool                         // the device of the primary provably has no users that can write
	outdated  bool                         // its users may have cached what another node has replaced since, so they never write again
}

// claim is an attachment that is connected to the primary.
type claim struct {
	node       string
	attachment uint64
	local      bool // on the primary
	held       bool // see hello
	regrant    bool // see hello
	writing    bool // a write waits for the right
}

// withPrimary reports whether the device of the primary may write without an attachment.
func (r *rights) withPrimary() bool { return r.writer == 0 || r.inherited }

// mayWrite is also true for an attachment that continues the device of the primary, before a log names it.
func (r *rights) mayWrite(c claim) bool {
	order := r.orders[c.node]
	ordinary := !order.Migrate && !order.ReadOnly
	continuesPrimary := r.withPrimary() && c.local && !c.held && ordinary
	return r.writer == c.attachment || continuesPrimary
}

// mayTake reports whether an attachment can get the right, so that its writes wait for that.
func (r *rights) mayTake(c claim) bool {
	switch order := r.orders[c.node]; {
	case (c.held && !c.regrant) || c.attachment == r.writer || order.ReadOnly:
		return false
	case order.Migrate:
		return c.attachment > r.writer
	case r.withPrimary():
		return c.local || (r.unused && !order.Auto)
	default:
		return !order.Auto && !r.any(func(o schema.Attachment) bool { return o.ID == r.writer })
	}
}

// next returns the attachment that should have the right.
func (r *rights) next(claims []claim) uint64 {
	slices.SortFunc(claims, func(a, b claim) int { return cmp.Compare(a.attachment, b.attachment) })
	for _, c := range claims {
		order := r.orders[c.node]
		given := !order.Migrate || r.sourceEnded(c)
		taken := c.writing && (given || order.Owner == "")
		offered := given && !order.Closing
		if r.mayTake(c) && (taken || offered) {
			return c.attachment
		}
	}
	if r.inherited || (!r.outdated && !r.any(r.keepsFromPrimary)) {
		return 0
	}
	return r.writer
}

// sourceEnded reports whether the source of a migration has returned the right.
func (r *rights) sourceEnded(c claim) bool {
	isSource := func(o schema.Attachment) bool {
		return o.ID < c.attachment && (!o.Auto || o.ID == r.writer || r.withPrimary())
	}
	if r.any(isSource) {
		return false
	}
	order := r.orders[c.node]
	started := order.Owner != "" || order.FromPrimary // otherwise a script can still start the source on the primary
	return !r.withPrimary() || (started && (c.local || r.unused))
}

// keepsFromPrimary reports whether an attachment has the right, or is next in line.
func (r *rights) keepsFromPrimary(o schema.Attachment) bool {
	return o.ID == r.writer || (o.ID > r.writer && !o.Auto)
}

// mayReturn reports whether the device of the primary can get the right without a further command.
func (r *rights) mayReturn() bool {
	return !r.outdated && !r.any(func(o schema.Attachment) bool { return r.keepsFromPrimary(o) && !o.Auto && !o.Closing })
}

// any ignores the read-only attachments.
func (r *rights) any(is func(schema.Attachment) bool) bool {
	for _, o := range r.orders {
		if !o.ReadOnly && is(o) {
			return true
		}
	}
	return false
}
