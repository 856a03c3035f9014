package transport

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"mars/internal/sys/wait"
)

// DefaultPort is the gossip port. The data port is the next one.
const DefaultPort = 7777

// maxJoins is the maximum of joins that run at the same time; each can take long. joinsPerRound is the maximum that
// start together: a node that has joined one member learns the others from it.
const (
	maxJoins      = 16
	joinsPerRound = 4
)

// attempt is when to join a peer next.
type attempt struct {
	next  time.Time
	retry wait.Backoff
}

// rejoin joins every configured peer that is not alive, again and again. memberlist itself stops trying to reach dead
// members, so a long partition would never end.
func (g *Gossip) rejoin() {
	base := g.cfg.RejoinInterval
	tries := map[string]*attempt{}
	var joins sync.WaitGroup
	defer joins.Wait()
	slots := make(chan struct{}, maxJoins)
	var mu sync.Mutex
	running := map[string]bool{}
	for {
		todo := g.deadPeers()
		for peer := range tries {
			if !todo[peer] {
				delete(tries, peer) // alive or no longer configured: later attempts start with the shortest pause
			}
		}
		now, begun := time.Now(), 0
		for peer := range todo { // in random order
			t := tries[peer]
			if t == nil {
				t = &attempt{retry: wait.Backoff{Min: base, Max: 6 * base}}
				tries[peer] = t
			}
			mu.Lock()
			busy := running[peer]
			mu.Unlock()
			if now.Before(t.next) || busy || begun == joinsPerRound {
				continue
			}
			begun++
			t.next = now.Add(jitter(t.retry.Next()))
			mu.Lock()
			running[peer] = true
			mu.Unlock()
			joins.Go(func() {
				select {
				case slots <- struct{}{}:
					g.join(peer)
					<-slots
				case <-g.ctx.Done():
				}
				mu.Lock()
				delete(running, peer)
				mu.Unlock()
			})
		}
		if wait.Sleep(g.ctx, jitter(base/4)) != nil {
			return
		}
	}
}

func jitter(d time.Duration) time.Duration {
	return d*3/4 + rand.N(d/2+1)
}

func (g *Gossip) join(peer string) {
	_, err := g.ml.Join([]string{peer})
	if g.ctx.Err() == nil {
		g.log.Debug("gossip: join", "peer", peer, "err", err)
	}
}

// deadPeers returns the configured peers that are not alive.
func (g *Gossip) deadPeers() map[string]bool {
	todo := map[string]bool{}
	if g.cfg.Peers == nil {
		return todo
	}
	names, addrs := map[string]bool{g.cfg.Node: true}, map[string]bool{g.Addr(): true}
	g.mu.Lock()
	for name, m := range g.members {
		names[name] = m.alive
		addrs[m.addr] = addrs[m.addr] || m.alive
	}
	g.mu.Unlock()
	for _, p := range g.cfg.Peers() {
		alive := addrs[p]
		if name, _, named := strings.Cut(p, "/"); named {
			alive = names[name]
		}
		if !alive {
			todo[p] = true
		}
	}
	return todo
}

// mailbox passes the latest state of each node to callbacks. They may block, but memberlist must not wait for them.
type mailbox struct {
	onMember func(string, bool)
	onHint   func(string, Hint)

	mu      sync.Mutex
	wake    chan struct{}
	members map[string]bool
	hints   map[string]Hint
}

func newMailbox(onMember func(string, bool), onHint func(string, Hint)) *mailbox {
	if onMember == nil {
		onMember = func(string, bool) {}
	}
	if onHint == nil {
		onHint = func(string, Hint) {}
	}
	return &mailbox{onMember: onMember, onHint: onHint, wake: make(chan struct{}, 1), members: map[string]bool{}, hints: map[string]Hint{}}
}

func (m *mailbox) member(name string, alive bool) {
	m.mu.Lock()
	m.members[name] = alive
	m.mu.Unlock()
	m.notify()
}

func (m *mailbox) hint(name string, h Hint) {
	m.mu.Lock()
	m.hints[name] = h
	m.mu.Unlock()
	m.notify()
}

func (m *mailbox) notify() {
	wait.TrySend(m.wake)
}

func (m *mailbox) run(ctx context.Context) {
	for wait.For(ctx, m.wake) == nil {
		m.mu.Lock()
		members, hints := m.members, m.hints
		m.members, m.hints = map[string]bool{}, map[string]Hint{}
		m.mu.Unlock()
		for name, alive := range members {
			if ctx.Err() != nil {
				return
			}
			m.onMember(name, alive)
		}
		for name, h := range hints {
			if ctx.Err() != nil {
				return
			}
			m.onHint(name, h)
		}
	}
}
