package notifier

import (
	"maps"
	"slices"
	"time"

	"mars/cluster/model/buildtag"
	"mars/cluster/model/message"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// decide observes the cluster, finds out for which destinations this node sends, and queues their messages. A node
// observes also while another one sends, so that it can continue at any time.
func (n *Notifier) decide() {
	if n.observer == nil {
		n.observer = newObserver(n.Config, n.Settings, n.started)
		for _, o := range n.outboxes {
			n.observer.watch.Resume(time.Since(n.started), o.Lasted)
		}
	}
	hasQueue := n.anyOutbox(func(o *outbox) bool { return len(o.Queue) > 0 }) // another node can deliver first
	if !hasQueue && !n.observer.measuring && time.Since(n.electedAt) < n.lookInterval() {
		return
	}
	n.electedAt = time.Now()
	c := n.Status()
	n.elect(c)
	if n.observer.look(c) {
		for _, o := range n.outboxes {
			o.record(n.observer.watch)
			n.compose(o)
		}
	}
}

func (n *Notifier) anyOutbox(has func(*outbox) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(n.outboxes)), has)
}

// watched returns for how long this node has observed the cluster.
func (n *Notifier) watched() time.Duration {
	if n.observer == nil {
		return 0
	}
	return time.Since(n.observer.begun)
}

func (n *Notifier) warmup() schema.Warmup {
	switch {
	case time.Since(n.started) < n.startGrace():
		return schema.Listening
	case n.watched() < n.Delay:
		return schema.Watching
	}
	return ""
}

// elect adopts the ledgers of the other full nodes, and chooses the senders. This node counts even if it cannot write
// its tree, because the others may have the same fault.
func (n *Notifier) elect(c *status.Context) {
	others := make(map[string][]candidate) // by ID
	for _, o := range n.outboxes {
		o.shared = nil
	}
	for _, host := range status.Hosts(c.Tree) {
		if host == n.Node || trust.StandingOf(c.Tree, host) != trust.Member {
			continue
		}
		for id, state := range message.PublishedNotices(c.Tree, host) {
			if o := n.outboxes[id]; o != nil {
				o.adopt(state.Ledger)
				o.shared = append(o.shared, state.Outages...)
			}
			if !c.Silent(host) && c.TreeFault(host) == "" && state.Warmup != schema.Listening {
				others[id] = append(others[id], candidate{Node: host, Failing: state.Error != "", New: state.Warmup != ""})
			}
		}
	}
	for id, o := range n.outboxes {
		o.adopt(schema.Notifier.Of(n.Node, id).Get(c.Tree).Ledger) // in case the file was lost
		own := candidate{Node: n.Node, Backup: trust.IsBackup(c.Tree, n.Node), Failing: o.Error != "", New: n.warmup() != ""}
		all := append(others[id], own)
		if !buildtag.AllHave(c.Tree, buildtag.Level08, lists.Map(all, func(c candidate) string { return c.Node })...) {
			for i := range all { // version 0.7 would wait for a new node that waits for it
				all[i].New = false
			}
		}
		o.sends = chooseSender(all, o.Told.Sender) == n.Node
	}
}

// compose queues the message that follows from the last observation.
func (n *Notifier) compose(o *outbox) {
	if !o.sends || o.to.Kind == conf.Heartbeat {
		return
	}
	watch := n.observer.watch
	if o.planned().Sender == "" {
		o.Told = watch.FirstLedger(time.Since(o.added))
		o.unsaved = true
	}
	decision := watch.Decide(o.to, o.planned(), o.knownOutages())
	if decision.Message != nil {
		o.enqueue(decision.Message, decision.Ledger)
		o.record(watch) // the problems can be gone at the next observation
	}
	n.observer.waiting = n.observer.waiting || decision.Waiting
}
