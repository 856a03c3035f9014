package notifier

import (
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// A restart of marsd can be over before status calls its node unreachable, so no summary shows it. This file finds such
// outages in the links of the other nodes, so that a loop of crashes adds up, too.

// longestRestart bounds those outages. Summaries show the longer ones, and also tell whether this node was cut off.
var longestRestart = reportedSilence + status.FreshAge

// life has the stamps of the start and of the last known heartbeat of a marsd.
type life struct {
	start, heartbeat symlinktree.Stamp
	isHeard          bool // the heartbeat has arrived while this node was running, and is no stored one
}

// restartWatch has the life of each other node, as of the previous look.
type restartWatch map[string]life

// look returns an outage for each primary that has restarted since the previous look. It lasts from the last heartbeat
// to the start.
func (w restartWatch) look(t symlinktree.Reader, self string) (outages []schema.Outage) {
	for _, host := range symlinktree.Hosts(t) {
		alive := schema.Alive.Of(host).Read(t)
		if host == self || !alive.V {
			continue
		}
		before, isKnown := w[host]
		now := life{start: alive.Stamp, heartbeat: schema.Time.Of(host).Get(t)}
		now.isHeard = before.isHeard || (isKnown && now.heartbeat != before.heartbeat)
		w[host] = now
		hasRestarted := before.isHeard && now.start != before.start
		downtime := time.Duration(now.start - before.heartbeat)
		isShort := 0 < downtime && downtime <= longestRestart
		if !hasRestarted || !isShort {
			continue
		}
		if resources := servedBy(t, host); len(resources) > 0 {
			outages = append(outages, schema.Outage{Condition: outageKind, Resources: resources,
				From: before.heartbeat.Time().UnixMilli(), To: now.start.Time().UnixMilli()})
		}
	}
	return outages
}

// servedBy returns the resources whose designated primary is a host.
func servedBy(t symlinktree.Reader, host string) []string {
	return lists.Filter(status.Resources(t), func(res string) bool { return schema.Primary.Of(symlinktree.Resource(res)).Is(t, host) })
}

// recordRestarts adds the outages of restarted primaries to the records of all destinations.
func (n *Notifier) recordRestarts() {
	for _, outage := range n.restarts.look(n.Tree.Snapshot(), n.Node) {
		for _, o := range n.outboxes {
			o.Outages = extend(o.Outages, outage)
			o.unsaved = true
		}
		if n.observer != nil {
			n.observer.urgent = true
		}
	}
}
