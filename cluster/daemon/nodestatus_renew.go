package daemon

import (
	"hash/crc32"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The original's marsadm judges the state of its own node by the age of some links, so marsd has to rewrite them
// although nothing has changed: invalidate, leave-resource and set-replay refuse a replica whose is-primary is older
// than 30 s, and open-count and has-emergency are valid for 60 s. No other node needs the new times.

const (
	// RenewInterval is the age at which the time of is-primary is renewed.
	RenewInterval = 25 * time.Second
	// SlowRenewals is the number of these intervals between two renewals of open-count and has-emergency.
	SlowRenewals = 2
)

// RenewStatusLinks renews the times of these links for the resources whose turn has come between two calls. from and to
// are the times of these calls since the start of the node. Turns follow the clock, because a busy machine skips
// heartbeats.
func (p *StatusPublisher) RenewStatusLinks(from, to time.Duration) error {
	interval := max(p.cfg.Heartbeat, RenewInterval.Truncate(p.cfg.Heartbeat))
	s := p.cfg.Tree.Snapshot()
	var paths []string
	for _, w := range p.cfg.Workers.All() {
		// Each resource has its own phase, which spreads the writes over the interval.
		phase := time.Duration(crc32.ChecksumIEEE([]byte(w.Res))) * time.Millisecond
		due := func(every time.Duration) bool { return (from+phase)/every != (to+phase)/every }
		if !due(interval) {
			continue
		}
		primary := schema.Primary.Of(w.Res).Read(s)
		if primary.V == p.cfg.Node {
			continue // its time stays: marsadm why shows since when the node is, or is not yet, primary
		}
		paths = appendIfZero(paths, s, schema.IsPrimary.Of(w.Res, p.cfg.Node))
		// While this node was primary, it may have skipped the last renewal of open-count and has-emergency.
		designationAge := time.Duration(p.cfg.Tree.Clock().Now() - primary.Stamp)
		roleHasMoved := designationAge < SlowRenewals*interval
		if due(SlowRenewals*interval) || roleHasMoved {
			paths = appendIfZero(paths, s, schema.OpenCount.Of(w.Res, p.cfg.Node))
			paths = appendIfZero(paths, s, schema.HasEmergency.Of(w.Res, p.cfg.Node))
		}
	}
	return p.cfg.Tree.Renew(paths...)
}

// appendIfZero appends the path of a link that is present and has the zero value.
func appendIfZero[T comparable](paths []string, s *symlinktree.Snapshot, link *schema.Link[T]) []string {
	var zero T
	if v, ok := link.Lookup(s); ok && v == zero {
		return append(paths, link.Path)
	}
	return paths
}
