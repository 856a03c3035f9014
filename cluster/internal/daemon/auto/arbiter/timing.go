package arbiter

import (
	"sync"
	"time"
)

const (
	// syncLife is how long a measured sync counts. An idle voter measures no other one.
	syncLife = 10 * time.Minute
	// syncsPerCall is the most that a call waits for: the vote, the first entry of the new leader, and its own entry. Each
	// can find the disk busy.
	syncsPerCall = 6
	// contactLife is how long a node tells the others of a new connection.
	contactLife = 5 * time.Second
)

// news is what each frame on a connection tells about the timing of its sender.
type news struct {
	Sync     time.Duration            `json:",omitempty"` // of its store
	Patience time.Duration            `json:",omitempty"` // see voter.leaderPatience
	Contacts map[string]time.Duration `json:",omitempty"` // by node, the age of a new connection
}

// timing has what this node and its peers have measured. It is safe for concurrent use.
type timing struct {
	mu        sync.Mutex
	syncBegan time.Time // zero: none runs
	syncEnded time.Time
	syncTook  time.Duration
	patience  time.Duration
	peers     map[string]peerTiming
}

// peerTiming is what timing knows of another node.
type peerTiming struct {
	news
	heard             time.Time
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

func (t *timing) setPatience(patience time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.patience = patience
}

// own returns the news of this node. Sync is that of the last write, or of the running one if that is slower.
func (t *timing) own() news {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := news{Patience: t.patience}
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
func (t *timing) take(from string, n news, first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	sender := t.peers[from]
	sender.news = n
	sender.heard = now
	if first {
		sender.connected = now
	}
	t.peers[from] = sender
	for node, age := range n.Contacts {
		p := t.peers[node]
		if at := now.Add(-max(0, age)); at.After(p.connectedToOthers) {
			p.connectedToOthers = at
			t.peers[node] = p
		}
	}
}

// slowest returns the longest sync and the longest patience of the voters that take part.
func (t *timing) slowest() (syncTime, patience time.Duration) {
	all := []news{t.own()}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		if time.Since(p.heard) < silence {
			all = append(all, p.news)
		}
	}
	for _, n := range all {
		if n.Sync <= maxSync {
			syncTime = max(syncTime, n.Sync)
		}
		patience = max(patience, n.Patience)
	}
	return syncTime, min(patience, maxPatience)
}

// Delay returns how much longer than usual a call can take, because of slow disks and Config.Patience. It grows while a
// voter waits for its disk.
func (a *Arbiter) Delay() time.Duration {
	syncTime, patience := a.timing.slowest()
	return syncsPerCall*syncTime + max(0, patience-minPatience)
}

// ConnectedWithin reports whether a node has got a new connection to this node or a voter in the last span. That proves
// that it has both sent and received, which further frames on an old connection do not.
func (a *Arbiter) ConnectedWithin(node string, span time.Duration) bool {
	a.timing.mu.Lock()
	defer a.timing.mu.Unlock()
	p := a.timing.peers[node]
	return time.Since(p.connected) < span || time.Since(p.connectedToOthers) < span
}
