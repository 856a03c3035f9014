package notifier

import (
	"maps"
	"slices"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
)

// decide finds out for which destinations this node sends, and queues their messages.
func (n *Notifier) decide() {
	hasQueue := n.anyOutbox(func(o *outbox) bool { return len(o.Queue) > 0 }) // another node can deliver first
	if !hasQueue && time.Since(n.electedAt) < n.lookInterval() {
		return
	}
	n.electedAt = time.Now()
	c := n.Status()
	n.elect(c)
	if !n.anyOutbox((*outbox).needsObserver) {
		n.observer = nil
		return
	}
	if n.observer == nil {
		n.observer = newObserver(n.Config, n.Settings, n.started)
	}
	if n.observer.look(c) {
		n.compose()
	}
}

func (n *Notifier) anyOutbox(has func(*outbox) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(n.outboxes)), has)
}

// needsObserver is also true for a failing heartbeat, because only a further request can end that warning.
func (o *outbox) needsObserver() bool {
	return o.sends || (o.to.Kind == conf.Heartbeat && o.Error != "")
}

// elect adopts the ledgers of the other full nodes, and chooses the senders. This node counts even if it cannot write
// its tree, because the others may have the same fault.
func (n *Notifier) elect(c *status.Context) {
	others := make(map[string][]candidate) // by ID
	for _, host := range status.Hosts(c.Tree) {
		if host == n.Node || trust.StandingOf(c.Tree, host) != trust.Member {
			continue
		}
		for id, state := range message.PublishedNotices(c.Tree, host) {
			if o := n.outboxes[id]; o != nil {
				o.adopt(state.Ledger)
			}
			if !c.Silent(host) && c.TreeFault(host) == "" {
				others[id] = append(others[id], candidate{Node: host, Failing: state.Error != ""})
			}
		}
	}
	for id, o := range n.outboxes {
		o.adopt(schema.Notifier.Of(n.Node, id).Get(c.Tree).Ledger) // in case the file was lost
		own := candidate{Node: n.Node, Backup: trust.IsBackup(c.Tree, n.Node), Failing: o.Error != ""}
		o.sends = chooseSender(append(others[id], own), o.Told.Sender) == n.Node
	}
}

// compose queues the messages that follow from the last observation.
func (n *Notifier) compose() {
	watch := n.observer.watch
	for _, o := range n.outboxes {
		if !o.sends || o.to.Kind == conf.Heartbeat {
			continue
		}
		if o.planned().Sender == "" {
			o.Told = watch.FirstLedger(time.Since(o.added))
			o.unsaved = true
		}
		decision := watch.Decide(o.to, o.planned())
		if decision.Message != nil {
			o.enqueue(decision.Message, decision.Ledger)
		}
		n.observer.waiting = n.observer.waiting || decision.Waiting
	}
}
