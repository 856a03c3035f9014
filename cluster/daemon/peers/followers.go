package peers

import (
	"context"
	"sync"
	"time"

	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// DrainTimeout is how long a stopping node waits until its last changes are sent. Without them other nodes would notice
// only that it is unreachable, and a command that asks all peers for changes would wait half of AliveWindow for it.
const DrainTimeout = 300 * time.Millisecond

// followers are the peers that follow the change feed of this node. The zero value is ready.
type followers struct {
	mu      sync.Mutex
	sent    map[string]uint64
	since   map[string]time.Time     // when it began to follow
	ends    map[string]chan struct{} // closed to end its stream
	changed chan struct{}            // closed and replaced when sent changes
}

func (l *followers) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sent == nil {
		l.sent, l.changed = map[string]uint64{}, make(chan struct{})
	}
	f()
	close(l.changed)
	l.changed = make(chan struct{})
}

// sentUpTo notes that a peer was sent all changes up to seq, and waits for more.
func (l *followers) sentUpTo(peer string, seq uint64) {
	l.change(func() {
		if _, ok := l.sent[peer]; !ok {
			if l.since == nil {
				l.since = make(map[string]time.Time)
			}
			l.since[peer] = time.Now()
		}
		l.sent[peer] = seq
	})
}

// followingSince reports whether a peer follows this node, and since when.
func (l *followers) followingSince(peer string) (since time.Time, follows bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, follows = l.sent[peer]
	return l.since[peer], follows
}

// streamEnd returns a channel that is closed when the stream to a peer has to end.
func (l *followers) streamEnd(peer string) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ends == nil {
		l.ends = make(map[string]chan struct{})
	}
	if l.ends[peer] == nil {
		l.ends[peer] = make(chan struct{})
	}
	return l.ends[peer]
}

// endStream ends the stream to a peer.
func (l *followers) endStream(peer string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.ends[peer]; c != nil {
		close(c)
		delete(l.ends, peer)
	}
}

// remove notes that a peer does not follow this node any more.
func (l *followers) remove(peer string) { l.change(func() { delete(l.sent, peer) }) }

// awaitSent waits until all followers were sent the changes up to seq.
func (l *followers) awaitSent(ctx context.Context, seq uint64) error {
	for {
		l.mu.Lock()
		behind, changed := false, l.changed
		for _, at := range l.sent {
			behind = behind || at < seq
		}
		l.mu.Unlock()
		if !behind {
			return nil
		}
		if wait.For(ctx, changed) != nil {
			return ctx.Err()
		}
	}
}

// DrainFeed waits until all followers were sent the last changes of this node, for DrainTimeout at most.
func (s *Set) DrainFeed() {
	ctx, cancel := context.WithTimeout(context.Background(), DrainTimeout)
	defer cancel()
	if err := s.followers.awaitSent(ctx, s.tree.Seq()); err != nil {
		s.log.Debug("not all peers have received the last changes", logkey.Err, err)
	}
}
