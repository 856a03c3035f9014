package raftstore

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	// syncLife is how long the measured duration of an fsync stays valid. An idle voter takes no new measurement.
	syncLife = 10 * time.Minute
	// syncsPerCall is the most fsyncs that a call waits for: the vote, the first entry of the new leader, and its own
	// entry. Each can find the disk busy.
	syncsPerCall = 6
	// contactLife is how long a node tells the others of a new connection.
	contactLife = 5 * time.Second
)

// news is what each frame on a connection tells about the timing of its sender.
type news struct {
	Sync     time.Duration            `json:",omitempty"` // of its store
	Patience time.Duration            `json:",omitempty"` // see voter.leaderTimeout
	Contacts map[string]time.Duration `json:",omitempty"` // by node, the age of a new connection
}

// timing has what this node and its peers have measured. It is safe for concurrent use.
type timing struct {
	mu        sync.Mutex
	syncBegan time.Time // zero: none runs
	syncEnded time.Time
	syncTook  time.Duration
	timeout   time.Duration
	peers     map[string]peerTiming
}

// peerTiming is what timing knows of another node.
type peerTiming struct {
	news
	greeted           time.Time // as a voter
	connected         time.Time // with this node
	connectedToOthers time.Time
}

// measure runs a write of the store.
func (t *timing) measure(write func() error) error {
	t.mu.Lock()
	t.syncBegan = time.Now()
	t.mu.Unlock()
	err := write()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.syncEnded = time.Now()
	t.syncTook = t.syncEnded.Sub(t.syncBegan)
	t.syncBegan = time.Time{}
	return err
}

func (t *timing) setTimeout(timeout time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timeout = timeout
}

// own returns the news of this node. Sync is that of the last write, or of the running one if that is slower.
func (t *timing) own() news {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := news{Patience: t.timeout}
	if time.Since(t.syncEnded) < syncLife {
		n.Sync = t.syncTook
	}
	if !t.syncBegan.IsZero() {
		n.Sync = max(n.Sync, time.Since(t.syncBegan))
	}
	n.Sync = n.Sync.Truncate(tick)
	for node, p := range t.peers {
		if age := time.Since(p.connected); age < contactLife {
			if n.Contacts == nil {
				n.Contacts = map[string]time.Duration{}
			}
			n.Contacts[node] = age
		}
	}
	return n
}

// take notes the news in a frame, which can be the first one of its connection.
func (t *timing) take(from string, f frame, first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	sender := t.peers[from]
	if f.ID != 0 {
		sender.news = f.news
		sender.greeted = now
	}
	if first {
		sender.connected = now
	}
	t.peers[from] = sender
	for node, age := range f.Contacts {
		p := t.peers[node]
		if at := now.Add(-max(0, age)); at.After(p.connectedToOthers) {
			p.connectedToOthers = at
			t.peers[node] = p
		}
	}
}

// greetings returns the news of the other voters that have greeted after a time.
func (t *timing) greetings(since time.Time) (list []news) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		if p.greeted.After(since) {
			list = append(list, p.news)
		}
	}
	return list
}

// silence returns the time since the last greeting of a voter. For a new voter, that time counts from the first call.
func (t *timing) silence(node string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[node]
	if p.greeted.IsZero() {
		p.greeted = time.Now()
		t.peers[node] = p
	}
	return time.Since(p.greeted)
}

// slowestNeeded returns the news of the slowest voter that a majority needs. Only the voters that have greeted after a time
// count, because a dead one makes the others necessary.
func (s *Store) slowestNeeded(since time.Time) news {
	all := s.timing.greetings(since)
	if s.greeting.Load() != nil {
		all = append(all, s.timing.own())
	}
	if len(all) == 0 {
		return news{}
	}
	slices.SortFunc(all, func(x, y news) int { return cmp.Or(cmp.Compare(x.Sync, y.Sync), cmp.Compare(x.Patience, y.Patience)) })
	majority := len(s.voters().Nodes)/2 + 1
	return all[min(majority, len(all))-1]
}

// Delay returns how much longer than usual a call can take, because of slow disks and Config.Timeout. It grows while a
// necessary voter waits for its disk.
func (s *Store) Delay() time.Duration {
	slowest := s.slowestNeeded(time.Now().Add(-silence))
	return syncsPerCall*slowest.Sync + max(0, slowest.Patience-minTimeout)
}

// MajoritySilence returns the time since this node has heard enough other voters for a majority without it. Voters greet
// about once a second.
func (s *Store) MajoritySilence() time.Duration {
	voters := s.voters().Nodes
	var silences []time.Duration
	for _, node := range voters {
		if node != s.cfg.Node {
			silences = append(silences, s.timing.silence(node))
		}
	}
	majority := len(voters)/2 + 1
	if len(silences) < majority { // set-voters names no such group
		return 0
	}
	slices.Sort(silences)
	return silences[majority-1]
}

// ConnectedWithin reports whether a node has got a new connection to this node or a voter within the last span. That
// proves that it has both sent and received, which further frames on an old connection do not.
func (s *Store) ConnectedWithin(node string, span time.Duration) bool {
	s.timing.mu.Lock()
	defer s.timing.mu.Unlock()
	p := s.timing.peers[node]
	return time.Since(p.connected) < span || time.Since(p.connectedToOthers) < span
}
