package loss

import (
	"time"

	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// RejoinOrderLife is how long the request of a failback is valid after its last renewal.
const RejoinOrderLife = 15 * time.Second

// Bytes returns the length of the lost log.
func (f Fork) Bytes() (n int64) {
	for _, part := range f.Divergent {
		n += part.To - part.From
	}
	return n
}

// RejoinNeeded reports whether a member cannot follow the primary by replay: it is on another branch, or lacks writes that
// are in no log.
func RejoinNeeded(t symlinktree.Reader, r symlinktree.Resource, node string) (Fork, bool) {
	h, fork := history.Read(t, r), Fork{Holder: schema.DesignatedOrLast(t, r)}
	rel := h.Relate(node, fork.Holder)
	if rel.Kind != history.Diverged {
		return fork, rel.Kind == history.BeforeGap
	}
	if !rel.Common.Log.IsZero() {
		fork.Divergent = logsSince(h, node, rel.Common)
	}
	fork.Unlogged = len(fork.Divergent) == 0 || history.HasGap(fork.Divergent) || h.HasUnlogged(node, fork.Holder)
	return fork, true
}

// RejoinOrdered returns the fork that a running failback asks a member to leave. age returns the time since a stamp.
func RejoinOrdered(t symlinktree.Reader, r symlinktree.Resource, node string, age func(symlinktree.Stamp) time.Duration) (Fork, bool) {
	order := schema.RejoinOrder.Of(r, node).Read(t)
	if order.State != schema.Present || age(order.Stamp) >= RejoinOrderLife || schema.RejoinRefused.Of(r, node).Get(t).ID == order.V.ID {
		return Fork{}, false
	}
	fork, needed := RejoinNeeded(t, r, node)
	fork.Order = order.V
	return fork, needed && fork.Holder == order.V.Primary
}

// Exceeds reports whether the rejoin would discard writes that its request has not accepted, or that cannot be saved.
func (f Fork) Exceeds() bool { return f.Order.ID != 0 && (f.Unlogged || f.Bytes() > f.Order.Bytes) }
