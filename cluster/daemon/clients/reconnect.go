package clients

import (
	"errors"
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// After a failover by a lease, the old primary can still be running, and can answer an idle client again when the lease
// has expired. So such a client continues only if it has moved to the successor by then.

// mustReconnect replaces the epoch of such a client in the record of the successor. It counts as the current epoch only
// on that node, and only until the time in the link reconnect-by. Other members refuse the client.
const mustReconnect symlinktree.Stamp = 2

func (g *Registry) reconnectBy() *schema.Link[symlinktree.Stamp] {
	return schema.ReconnectBy.Of(g.r.Res, g.r.Node)
}

// reconnectLeft returns how much time the clients still have; it is not positive if they have none.
func (g *Registry) reconnectLeft() time.Duration {
	return time.Until(g.reconnectBy().Get(g.r.Tree).Time())
}

// limitInherited lets the addresses of earlier primaries continue only until a deadline.
func (g *Registry) limitInherited(deadline time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.validity()
	stale := staleAddresses(v, g.addresses.records(v))
	err := g.markInherited(func(address string) symlinktree.Stamp {
		if slices.Contains(stale, address) {
			return noEpoch // it may have missed an earlier deadline
		}
		return mustReconnect
	})
	return errors.Join(err, g.r.Tree.Touch(g.reconnectBy().To(stampOf(deadline))))
}

// endReconnects refuses the clients that have not reconnected yet.
func (g *Registry) endReconnects() error {
	if !g.reconnectBy().Exists(g.r.Tree) {
		return nil
	}
	return errors.Join(g.r.Tree.Unlink(g.reconnectBy().Path), g.addresses.syncLocal())
}

// watchReconnects removes the deadline when it has passed, so that it stays passed if the clock is set back. g.mu is
// held.
func (g *Registry) watchReconnects() {
	if left := g.reconnectLeft(); left > 0 {
		g.alarm.wakeIn(left)
		return
	}
	g.addresses.logFailure(g.endReconnects())
}
