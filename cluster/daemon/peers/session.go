package peers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/model/message"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
	"mars/transport"
)

// peer is another node, with the session in which this node receives its tree.
type peer struct {
	set        *Set
	name       string
	addr       string // value of its ips link
	client     *transport.Peer
	retry      chan struct{} // nudge: try now
	compare    chan struct{} // fetch the links that could not be stored
	recheck    chan struct{} // find out whether it still has links that were refused
	randomRank uint64        // decides which peers are followed in a large cluster
	since      time.Time     // when it became known here

	wanted    atomic.Bool // to be followed; written with Set.mu held
	relayOnly atomic.Bool // followed only for the links that it passes on; likewise
	key       string      // the last pinned one; guarded by Set.mu
	running   bool        // it has a session or retries; guarded by Set.mu, like cancel
	visited   bool        // ... although it was not chosen, until the session breaks; likewise
	cancel    context.CancelFunc

	mu             sync.Mutex
	exchanged      bool              // its tree was received since the start
	answered       time.Time         // when it first answered a greeting, or last doubted that this machine is the node; zero = never
	connectedSince time.Time         // when it was last connected after a failure
	connectedStamp symlinktree.Stamp // stamp of that time, newer than all links that the peer had
	sessionEpoch   uint64            // of the instance that has answered in the running session; 0 = none
	problem        string            // why there is no connection
	failing        time.Time         // since when
	reported       bool              // the problem is published
	differences    differences
	nodeState
}

// nodeState is what is known of a node. It stays when the address of the node changes.
type nodeState struct {
	lastNews time.Time // the last contact: a fresh heartbeat, or a complete exchange; zero = never
	unproven unprovenBeats

	silentFrom, silentUntil time.Time // its last silence that has ended
	clockRead, clockReadAt  time.Time // what its clock showed when they were last compared, and when that was

	lastAsked  time.Time     // when it last asked this node for changes
	clockAhead time.Duration // how far its clock was ahead of this node's when they were last compared
	compared   bool          // clockAhead is known

	newestRefused symlinktree.Stamp // newest stamp of its links that the clock of this node refuses; 0 = none
	refusals      int               // how often links were refused
	unstored      int               // how often its links could not be written since they were last complete

	greeted, seen feedPos     // end of its change feed when it last greeted, and how far this node has received the feed
	firstGreeted  time.Time   // when its present instance first greeted
	duplicate     *time.Timer // clears the message about a second machine of that name
	listens       string      // address in its greeting at which it listens
}

// feedPos is a position in the change feed of an instance of a node.
type feedPos struct{ epoch, seq uint64 }

func (p *peer) nudge() { wait.TrySend(p.retry) }

// start starts the loop of sessions; Set.mu is held.
func (p *peer) start(ctx context.Context) {
	if p.running {
		return
	}
	p.running = true
	ctx, p.cancel = context.WithCancel(ctx)
	p.set.cfg.Spawn(func() { p.run(ctx) })
}

// run keeps a session with the peer as long as it is wanted. After a partition of any length the next try connects.
func (p *peer) run(ctx context.Context) {
	cfg := &p.set.cfg
	backoff := wait.Backoff{Min: cfg.RetryMin, Max: cfg.RetryMax}
	nudge := p.retry // nil after a try that a nudge had caused: two peers that greet each other in vain would never pause
	for ctx.Err() == nil {
		begun := time.Now()
		err := p.session(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			other := p.otherAddress(ctx)
			if ctx.Err() != nil {
				return
			}
			p.noteFailure(err, other)
		}
		if p.endIfUnwanted() {
			return
		}
		if err == nil {
			continue // the stream has reached its age limit; the next one continues
		}
		if time.Since(begun) > cfg.RetryMax {
			backoff.Reset() // it had worked for a while
		}
		select {
		case <-ctx.Done():
		case <-nudge:
			backoff.Reset()
			nudge = nil
		case <-time.After(wait.Scatter(backoff.Next())):
			nudge = p.retry
		}
	}
}

// endIfUnwanted ends the loop of sessions if the peer is not to be followed, and reports whether it has.
func (p *peer) endIfUnwanted() bool {
	p.set.mu.Lock()
	done := !p.wanted.Load()
	if done {
		p.running, p.visited = false, false
		p.cancel()
	}
	p.set.mu.Unlock()
	if done {
		p.clearProblem()
	}
	return done
}

// noteConnected notes a complete exchange: the tree has everything that the peer knew.
func (p *peer) noteConnected() {
	if p.set.get(p.name) != p {
		return // the exchange has brought another address or key, and the message is about that connection now
	}
	p.mu.Lock()
	first, had := !p.exchanged, p.problem
	p.exchanged, p.problem = true, ""
	p.noteNews() // links of a peer count only while it counts as alive
	if had != "" || first {
		p.connectedSince, p.connectedStamp = p.lastNews, p.set.tree.Clock().Now()
	}
	p.mu.Unlock()
	if had != "" || first {
		p.set.log.Info("connected to peer", logkey.Peer, p.name, logkey.Addr, p.addr)
		p.set.messages.Say(message.KeyConnection+p.name, "")
		p.set.cfg.Wake()
	}
}

func (p *peer) isConnected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exchanged && p.problem == ""
}

func (p *peer) noteAnswer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.answered.IsZero() {
		p.answered = time.Now()
	}
}

func (p *peer) setSessionEpoch(epoch uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sessionEpoch = epoch
}

// session is one connection: greeting, comparison of the trees, then the live stream of changes.
func (p *peer) session(ctx context.Context) error {
	s := p.set
	asked := time.Now()
	hello, err := p.client.Hello(ctx, s.helloTo(p.name, ""))
	switch {
	case errors.Is(err, transport.ErrDuplicate):
		s.cfg.Duplicate(err)
		return err
	case errors.Is(err, transport.ErrContested), errors.Is(err, transport.ErrKey) && errors.As(err, new(*transport.RemoteError)):
		p.mu.Lock()
		p.answered = time.Now() // FirstContactDone waits until it is clear whether this machine is the node
		p.mu.Unlock()
	}
	if err != nil {
		return err
	}
	if s.instances.wasRefused(p.name, hello.Epoch) {
		return fmt.Errorf("%w as node %s answers at this address", errOtherInstance, p.name)
	}
	p.noteAnswer()
	p.setSessionEpoch(hello.Epoch)
	defer p.setSessionEpoch(0)
	p.setListens(hello.Listens)
	s.compareClock(p.name, hello.Clock, time.Since(asked))
	if err := s.sameCluster(hello); err != nil {
		return err
	}
	// The stream continues where the last one broke. Its first line comes at once, with the changes since then.
	p.mu.Lock()
	epoch, seq := p.seen.epoch, p.seen.seq
	p.mu.Unlock()
	resumes := epoch != 0 && epoch == hello.Epoch
	if !resumes {
		if epoch, seq, err = p.exchange(ctx, true); err != nil {
			return err
		}
		p.setSeen(feedPos{epoch, seq})
		p.noteConnected()
	}

	// While the stream is up, digests are still compared periodically, so that no difference between the trees stays
	// unnoticed.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.cfg.Spawn(func() { p.antiEntropy(ctx, cancel) })
	err = p.client.TreeStream(ctx, epoch, seq, func(entries []transport.TreeEntry, epoch, seq uint64, resync bool) error {
		got, err := s.merge(ctx, MergeBatch{From: sender{s, p.name}, Entries: entries})
		if err != nil && ctx.Err() != nil {
			return err
		}
		if got.Ahead > 0 {
			p.noteRefused(got.Ahead, 0)
		}
		if len(got.Refused) > 0 {
			wait.TrySend(p.recheck)
		}
		if resync {
			if epoch, seq, err = p.exchange(ctx, true); err != nil {
				return err
			}
		}
		p.setSeen(feedPos{epoch, seq})
		if resumes {
			resumes = false
			p.noteConnected()
		}
		return nil
	})
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}

// unreachableFor reports whether the peer has been unreachable for longer than that.
func (p *peer) unreachableFor(than time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.problem != "" && time.Since(p.failing) > than
}

// setSeen notes how far the change feed of the peer was received.
func (p *peer) setSeen(at feedPos) {
	p.mu.Lock()
	before := p.caughtUp()
	p.seen = at
	after := p.caughtUp()
	p.mu.Unlock()
	if after && !before {
		p.set.cfg.Wake()
	}
}

// caughtUp reports whether everything is here that the peer knew when it last greeted; mu is held.
func (p *peer) caughtUp() bool {
	return p.greeted == feedPos{} || (p.seen.epoch == p.greeted.epoch && p.seen.seq >= p.greeted.seq)
}
