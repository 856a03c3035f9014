package peers

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"mars/cluster/model/message"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// Two machines can run under one node name: a clone, or an old machine that was switched on beside its replacement.
// Both would acknowledge writes, and write logs of the same names. Each start of marsd is an instance with an epoch of
// its own, which is part of its greeting. If a new epoch greets while another instance follows this node, this node
// ends that stream and lets the new instance wait. After a restart the old epoch never greets again. If it does, two
// machines run, and one of them is refused. A new epoch also waits while this node has a session with another instance:
// after a start of this node, that instance may not follow it yet.

// instance is one start of a node's marsd.
type instance struct {
	epoch  uint64
	joined symlinktree.Stamp // of its address link; a machine that has joined the cluster later has a newer one
}

// instances are those of one node that have greeted this node. The zero value is ready.
type instances struct {
	known    []instance // in the order of their first greetings
	admitted uint64     // epoch of the instance that this node accepts
	waiting  uint64     // epoch of the instance that waits, since the time below
	since    time.Time
	refused  map[uint64]bool // epochs that have to stop
}

// maxInstances bounds the instances that are stored for one node.
const maxInstances = 16

// instanceAdmission is the answer to a greeting.
type instanceAdmission int

const (
	instanceAdmitted instanceAdmission = iota
	instanceWaits                      // until it is clear whether the other one still runs
	instanceRefused                    // another one runs and stays
)

// contact describes the connections with the admitted instance.
type contact struct {
	follows bool      // it follows the change feed of this node
	since   time.Time // when it began to do so
	copied  bool      // logs are copied from the node
	reached uint64    // epoch of the instance that answers this node, and so sends those logs; 0: unknown
	answers uint64    // epoch of the instance with which this node has a session now; 0: none
}

// greet answers a greeting. A waiting instance is admitted if the other one does not greet within the timeout.
func (l *instances) greet(in instance, c contact, now time.Time, timeout time.Duration) instanceAdmission {
	switch {
	case l.refused[in.epoch]:
		return instanceRefused
	case !slices.ContainsFunc(l.known, func(k instance) bool { return k.epoch == in.epoch }):
		l.known = append(l.known, in)
		if len(l.known) > maxInstances {
			l.known = l.known[1:]
		}
	}
	otherAnswers := c.answers != 0 && c.answers != in.epoch
	switch {
	case in.epoch == l.admitted:
		for i := range l.known { // the address of a joining node can arrive after its first greeting
			if k := &l.known[i]; k.epoch == in.epoch {
				k.joined = max(k.joined, in.joined)
			}
		}
		return instanceAdmitted
	case in.epoch != l.waiting && c.follows && l.admitted != 0:
		l.waiting, l.since = in.epoch, now
		return instanceWaits
	case in.epoch != l.waiting && otherAnswers && (l.admitted == 0 || l.admitted == c.answers):
		l.admitted = c.answers
		l.waiting = in.epoch
		l.since = now
		return instanceWaits
	case in.epoch == l.waiting && c.follows && c.since.After(l.since):
		return l.choose(in.epoch, c)
	case in.epoch == l.waiting && now.Sub(l.since) < timeout:
		return instanceWaits
	}
	l.admitted, l.waiting = in.epoch, 0
	return instanceAdmitted
}

// choose refuses one of two instances that both run. The one whose logs are copied stays; else the one that has joined
// the cluster later, as a replacement does; else the admitted one.
func (l *instances) choose(waiting uint64, c contact) instanceAdmission {
	stays := l.admitted
	suppliesLogs := c.copied && c.reached == waiting
	isReplacement := !c.copied && l.joined(waiting) > l.joined(l.admitted)
	if suppliesLogs || isReplacement {
		stays = waiting
	}
	goes := l.admitted + waiting - stays
	if l.refused == nil || len(l.refused) > maxInstances {
		l.refused = make(map[uint64]bool)
	}
	l.refused[goes] = true
	l.admitted, l.waiting = stays, 0
	if goes == waiting {
		return instanceRefused
	}
	return instanceAdmitted
}

func (l *instances) joined(epoch uint64) symlinktree.Stamp {
	for _, k := range l.known {
		if k.epoch == epoch {
			return k.joined
		}
	}
	return 0
}

// instancesByNode are the instances of each node. They are no part of a peer, because a node can greet before this one
// has read the list of its peers.
type instancesByNode struct {
	mu sync.Mutex
	of map[string]*instances // only nodes with a certificate can greet, which bounds it
}

// greet answers a greeting, and reports whether an instance of the node was refused because of it.
func (m *instancesByNode) greet(node string, in instance, c contact, timeout time.Duration) (got instanceAdmission, refused bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.of == nil {
		m.of = make(map[string]*instances)
	}
	l := m.of[node]
	if l == nil {
		l = new(instances)
		m.of[node] = l
	}
	was := l.admitted
	got = l.greet(in, c, time.Now(), timeout)
	return got, got == instanceRefused || (was != 0 && l.refused[was])
}

// wasRefused reports whether an instance of a node was refused.
func (m *instancesByNode) wasRefused(node string, epoch uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.of[node]
	return l != nil && l.refused[epoch]
}

// admit returns an error if the instance that greets has to wait or to stop.
func (s *Set) admit(peer string, in transport.Hello) error {
	if in.Epoch == 0 {
		return nil
	}
	var c contact
	c.since, c.follows = s.followers.followingSince(peer)
	c.copied = s.cfg.CopiesFrom(peer)
	if p := s.get(peer); p != nil {
		p.mu.Lock()
		c.reached, c.answers = p.seen.epoch, p.sessionEpoch
		p.mu.Unlock()
	}
	// If the admitted instance still runs, it greets again within 3/2 RetryMax, on a busy machine later. Until then the
	// waiting one does not become primary: see FirstContactDone.
	timeout := max(2*s.cfg.RetryMax, s.cfg.FirstContact)
	joined := symlinktree.Stamp(in.AddrStamp)
	if in.UUID == symlinktree.AnyUUID {
		joined = s.tree.Clock().Now() // it is joining now
	}
	got, refused := s.instances.greet(peer, instance{in.Epoch, joined}, c, timeout)
	if got == instanceWaits || (refused && got == instanceAdmitted) {
		s.followers.endStream(peer) // if it still runs, it greets again
	}
	if refused {
		s.reportDuplicate(peer, in.Addr)
	}
	switch got {
	case instanceRefused:
		return fmt.Errorf(
			"%w: another machine runs as node %s, and that one stays. Switch this one off, or give it a name of its own",
			transport.ErrDuplicate, peer)
	case instanceWaits:
		return fmt.Errorf("%w: a marsd was connected as node %s until just now", transport.ErrContested, peer)
	}
	return nil
}

// duplicateReportWindows x AliveWindow is how long a refused machine is reported.
const duplicateReportWindows = 10

func (s *Set) reportDuplicate(peer, addr string) {
	s.log.Error("two machines run under one node name; the second one is told to stop", logkey.Peer, peer, logkey.Addr, addr)
	key := message.KeyDuplicate + peer
	s.messages.Say(key, fmt.Sprintf("two machines run as node %s; one of them was told to stop. "+
		"Switch it off, or give it a name of its own (--node); writes that it acknowledged are on its disk only", peer))
	p := s.get(peer)
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.duplicate != nil {
		p.duplicate.Stop()
	}
	p.duplicate = time.AfterFunc(duplicateReportWindows*s.cfg.AliveWindow, func() { s.messages.Say(key, "") })
}
