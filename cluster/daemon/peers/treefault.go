package peers

import (
	"context"
	"errors"
	"sync"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// A node that cannot write its tree still runs, and can serve devices. If it sent no heartbeats, its peers would
// consider it dead. So it sends them its heartbeat and the cause from memory. It cannot store their links either, and
// fetches these again after the repair.

// unwritten has the links that this node sends to its peers although it cannot write them. The zero value is ready.
type unwritten struct {
	mu        sync.Mutex
	cause     message.Message             // none: the tree can be written
	messages  map[string]unwrittenMessage // by the path of the text
	heartbeat symlinktree.Entry
	sent      chan struct{} // closed at the next heartbeat
}

// unwrittenMessage is a message with the links of its reason and its text.
type unwrittenMessage struct {
	message.Message
	links []symlinktree.Entry
}

// say sets a message, or clears it. mu is held.
func (u *unwritten) say(b message.Board, key string, m message.Message) {
	if u.messages[b.Link(key)].Message == m {
		return
	}
	text, reason := b.Stamped(b.Now(), m).Values()
	stamp := b.Tree.Clock().Now()
	links := []symlinktree.Entry{{Path: b.ReasonLink(key), Value: reason, Stamp: stamp}, {Path: b.Link(key), Value: text, Stamp: stamp}}
	if m.Text == "" {
		links = []symlinktree.Entry{{Path: b.Link(key), Value: symlinktree.MessageOK, Stamp: stamp}}
	}
	if u.messages == nil {
		u.messages = make(map[string]unwrittenMessage)
	}
	u.messages[b.Link(key)] = unwrittenMessage{m, links}
}

// SayUnwritten sends a message that has a reason with each heartbeat that cannot be written. A zero message clears it.
func (s *Set) SayUnwritten(b message.Board, key string, m message.Message) {
	s.unwritten.mu.Lock()
	defer s.unwritten.mu.Unlock()
	s.unwritten.say(b, key, m)
}

// TreeFault returns why the tree cannot be written; no message if it can.
func (s *Set) TreeFault() message.Message {
	s.unwritten.mu.Lock()
	defer s.unwritten.mu.Unlock()
	return s.unwritten.cause
}

// entries returns the links, with the heartbeat last.
func (u *unwritten) entries() (list []symlinktree.Entry) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.cause.Text == "" {
		return nil
	}
	for _, m := range u.messages {
		list = append(list, m.links...)
	}
	return append(list, u.heartbeat)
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

// NoteTreeFault sends a heartbeat from memory, with the cause, when the heartbeat could not be written.
func (s *Set) NoteTreeFault(err error) {
	cause := message.DescribeTreeFault(s.cfg.FS, s.tree.Root(), err)
	cause.Reason = cause.Reason.With(message.Fences, "1")
	u := &s.unwritten
	u.mu.Lock()
	changed := u.cause != cause
	u.cause = cause
	u.say(s.messages, message.KeyTree, cause)
	now := s.tree.Clock().Now()
	u.heartbeat.Path, u.heartbeat.Value = schema.Time.Of(s.cfg.Node).To(now)
	u.heartbeat.Stamp = now
	if u.sent != nil {
		close(u.sent)
		u.sent = nil
	}
	u.mu.Unlock()
	if changed {
		repair, _ := message.TreeFaultAdvice(cause.Reason)
		s.log.Error("cannot write the tree: "+cause.Text+". "+repair, logkey.Err, err)
	}
	if changed && !errors.Is(err, message.ErrTreeHangs) { // it writes to that file system
		s.cfg.FaultChanged()
	}
}

// NoteTreeWritable follows each written heartbeat. It catches up with what a fault has prevented.
func (s *Set) NoteTreeWritable() {
	u := &s.unwritten
	u.mu.Lock()
	repaired := u.cause.Text != ""
	u.cause = message.Message{}
	delete(u.messages, s.messages.Link(message.KeyTree))
	u.mu.Unlock()
	if repaired {
		s.log.Info("the tree can be written again")
		replica.Put(s.tree, s.log, s.messages.Link(message.KeyTree), symlinktree.MessageOK)
		s.cfg.FaultChanged()
		s.cfg.Wake()
	}
	s.messages.Say(message.KeyTree, "") // peers return the message of an earlier marsd
	for _, p := range s.all() {
		if p.lacksLinks() {
			wait.TrySend(p.compare)
		}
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
		p.set.cfg.Wake()
		return nil
	}
	wait.Sleep(ctx, p.set.cfg.RetryMax)
	return nil
}
