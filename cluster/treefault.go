package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"mars/cluster/local"
	"mars/internal/message"
	"mars/internal/treefault"
	"mars/symlinktree"
	"mars/transport"
)

// A node that cannot write its tree still runs, and can serve devices. If it were silent, its peers would take it for
// dead. So it sends them its heartbeat and the cause from memory. It cannot store their links either, and fetches
// these again after the repair.

// unwritten has the links that this node sends to its peers although it cannot write them. The zero value is ready.
type unwritten struct {
	mu        sync.Mutex
	cause     message.Message       // none: the tree can be written
	message   []transport.TreeEntry // its reason and its text
	heartbeat transport.TreeEntry
	sent      chan struct{} // closed at the next heartbeat
}

func (u *unwritten) fault() message.Message {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.cause
}

// entries returns the links, with the heartbeat last.
func (u *unwritten) entries() []transport.TreeEntry {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.cause.Text == "" {
		return nil
	}
	return append(slices.Clone(u.message), u.heartbeat)
}

// next returns a channel that is closed when there is a new heartbeat in entries.
func (u *unwritten) next() <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.sent == nil {
		u.sent = make(chan struct{})
	}
	return u.sent
}

// noteTreeFault takes the place of a heartbeat that could not be written.
func (n *Node) noteTreeFault(err error) {
	cause := treefault.Describe(n.cfg.FS, n.tree.Root(), err)
	u := &n.unwritten
	u.mu.Lock()
	changed := u.cause != cause
	if changed {
		u.cause = cause
		b := n.messages()
		text, reason := b.Stamped(b.Now(), cause).Values()
		stamp := int64(n.tree.Clock().Now())
		u.message = []transport.TreeEntry{{Path: b.ReasonLink(message.KeyTree), Value: reason, Stamp: stamp}, {Path: b.Link(message.KeyTree), Value: text, Stamp: stamp}}
	}
	now := n.tree.Clock().Now()
	u.heartbeat = transport.TreeEntry{Path: symlinktree.ActualPath(n.cfg.Node, "time"), Value: now.String(), Stamp: int64(now)}
	if u.sent != nil {
		close(u.sent)
		u.sent = nil
	}
	u.mu.Unlock()
	if changed {
		repair, _ := treefault.Advice(cause.Reason)
		n.log.Error("cannot write the tree: "+cause.Text+". "+repair, keyErr, err)
		n.publishSilence()
	}
}

// noteTreeWritable follows each written heartbeat. It catches up with what a fault has prevented.
func (n *Node) noteTreeWritable() {
	u := &n.unwritten
	u.mu.Lock()
	repaired := u.cause.Text != ""
	u.cause = message.Message{}
	u.mu.Unlock()
	if repaired {
		n.log.Info("the tree can be written again")
		n.put(n.messages().Link(message.KeyTree), symlinktree.MessageOK)
		n.publishSilence()
		n.wakeAll()
	}
	n.messages().Say(message.KeyTree, "") // peers return the message of an earlier marsd
	for _, p := range n.peers.all() {
		if p.lacksLinks() {
			local.Notify(p.compare)
		}
	}
}

// noteUnstored notes that links of a peer are missing here, if err is a fault of the tree.
func (n *Node) noteUnstored(from string, err error) {
	if p := n.peer(from); p != nil && treefault.Is(err) {
		p.mu.Lock()
		p.unstored++
		p.mu.Unlock()
	}
}

// lacksLinks reports whether links of the peer could not be stored, and have not been fetched again.
func (p *peer) lacksLinks() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unstored > 0
}

// fetchUnstored compares the trees for links that could not be stored. If some are still missing, it pauses: a full
// file system can take short links only.
func (p *peer) fetchUnstored(ctx context.Context) error {
	p.mu.Lock()
	before := p.unstored
	p.mu.Unlock()
	if before == 0 {
		return nil
	}
	if _, _, err := p.exchange(ctx, true); err != nil {
		return err
	}
	p.mu.Lock()
	complete := p.unstored == before
	if complete {
		p.unstored = 0
	}
	p.mu.Unlock()
	if complete {
		p.n.wakeAll()
		return nil
	}
	select {
	case <-ctx.Done():
	case <-time.After(p.n.cfg.RetryMax):
	}
	return nil
}
