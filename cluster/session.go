package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/local"
	"mars/cluster/status"
	"mars/internal/message"
	"mars/symlinktree"
	"mars/transport"
)

// peer is another node, with the session in which this node receives its tree.
type peer struct {
	n          *Node
	name       string
	addr       string // value of its ips link
	client     *transport.Peer
	retry      chan struct{} // nudge: try now
	compare    chan struct{} // fetch the links that could not be stored
	randomRank uint64        // decides which peers are followed in a large cluster
	since      time.Time     // when it became known here

	wanted  atomic.Bool // to be followed; written with peers.mu held
	running bool        // it has a session or retries; guarded by peers.mu, like cancel
	visited bool        // ... although it was not chosen, until the session breaks; likewise
	cancel  context.CancelFunc

	mu             sync.Mutex
	exchanged      bool              // its tree was received since the start
	answered       time.Time         // when it first answered a greeting, or last said that another machine may run as this node; zero = never
	connectedSince time.Time         // when it was last connected after a failure
	connectedStamp symlinktree.Stamp // stamp of that time, newer than all links that the peer had
	problem        string            // why there is no connection
	failing        time.Time         // since when
	nodeState
}

// nodeState is what is known of a node. It stays when the address of the node changes.
type nodeState struct {
	lastNews time.Time // its last sign of life: a new time link, or a complete exchange; zero = never

	silentFrom, silentUntil time.Time // its last silence that has ended
	clockRead, clockReadAt  time.Time // what its clock showed when they were last compared, and when that was

	lastAsked  time.Time     // when it last asked this node for news
	clockAhead time.Duration // how far its clock was ahead of the own one when they were last compared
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

func (p *peer) nudge() {
	select {
	case p.retry <- struct{}{}:
	default:
	}
}

// start starts the loop of sessions; peers.mu is held.
func (p *peer) start(ctx context.Context) {
	if p.running {
		return
	}
	p.running = true
	ctx, p.cancel = context.WithCancel(ctx)
	p.n.spawn(func() { p.run(ctx) })
}

// run keeps a session with the peer as long as it is wanted. After a partition of any length the next try connects.
func (p *peer) run(ctx context.Context) {
	cfg := &p.n.cfg
	pause := cfg.RetryMin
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
			pause = cfg.RetryMin // it had worked for a while
		}
		select {
		case <-ctx.Done():
		case <-nudge:
			pause, nudge = cfg.RetryMin, nil
		case <-time.After(local.Scatter(pause)):
			pause, nudge = min(pause*2, cfg.RetryMax), p.retry
		}
	}
}

// endIfUnwanted ends the loop of sessions if the peer is not to be followed, and reports whether it has.
func (p *peer) endIfUnwanted() bool {
	p.n.peers.mu.Lock()
	done := !p.wanted.Load()
	if done {
		p.running, p.visited = false, false
		p.cancel()
	}
	p.n.peers.mu.Unlock()
	if done {
		p.clearProblem()
	}
	return done
}

// clearProblem clears the message about a connection that is not needed any more.
func (p *peer) clearProblem() {
	p.mu.Lock()
	p.problem = ""
	p.mu.Unlock()
	p.n.messages().Say(msgConnection+p.name, "")
}

func (p *peer) setListens(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listens = addr
}

// otherAddress returns an address at which the peer answers although its ips link has another one; "" if there is none,
// as can be behind NAT. It tries the address at which the peer listens, and the one from which the peer calls this
// node.
func (p *peer) otherAddress(ctx context.Context) string {
	p.mu.Lock()
	listens := p.listens
	p.mu.Unlock()
	for _, addr := range otherAddresses(p.addr, listens, p.n.server.Caller(p.name)) {
		if p.answersAt(ctx, addr) {
			return addr
		}
	}
	return ""
}

// otherAddresses returns possible values for the ips link of a node that is not reached at addr. It is pure.
func otherAddresses(addr, listens, caller string) (list []string) {
	_, port, err := splitBind(addr)
	if err != nil {
		port = DefaultPort
	}
	host, p, err := splitBind(listens)
	if err == nil {
		port = p
	}
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host = ""
	}
	for _, h := range []string{host, caller} {
		value := h
		if port != DefaultPort {
			value = net.JoinHostPort(h, strconv.Itoa(port))
		}
		if h != "" && value != addr && !slices.Contains(list, value) {
			list = append(list, value)
		}
	}
	return list
}

func (p *peer) answersAt(ctx context.Context, addr string) bool {
	_, data, err := peerAddr(addr)
	if err != nil {
		return false
	}
	client := transport.NewPeer(p.n.id, p.name, data, p.n.transportConfig())
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, nudgeTimeout)
	defer cancel()
	_, err = client.Hello(ctx, p.n.helloTo(p.name, ""))
	return err == nil
}

// noteFailure notes why there is no connection, and the other address at which the peer answers, if there is one.
func (p *peer) noteFailure(err error, other string) {
	p.mu.Lock()
	if other != "" {
		err = fmt.Errorf("%w%s%s", err, status.AnswersAt, other)
	}
	changed := p.problem != err.Error()
	if p.problem == "" {
		p.failing = time.Now()
	}
	p.problem = err.Error()
	since := p.n.cfg.Now().Add(-time.Since(p.failing))
	p.mu.Unlock()
	if changed && p.wanted.Load() {
		p.n.log.Warn("no connection to peer", keyPeer, p.name, keyAddr, p.addr, keyErr, err)
		text := fmt.Sprintf("connection to '%s' (%s) could not be established: %v", p.name, p.addr, err)
		p.n.messages().SetSince(since, msgConnection+p.name, message.Message{Text: text})
	}
}

// noteConnected notes a complete exchange: the tree has everything that the peer knew.
func (p *peer) noteConnected() {
	p.mu.Lock()
	first, had := !p.exchanged, p.problem
	p.exchanged, p.problem = true, ""
	p.noteNews() // links of a peer count only while it counts as alive
	if had != "" || first {
		p.connectedSince, p.connectedStamp = p.lastNews, p.n.tree.Clock().Now()
	}
	p.mu.Unlock()
	if had != "" || first {
		p.n.log.Info("connected to peer", keyPeer, p.name, keyAddr, p.addr)
		p.n.messages().Say(msgConnection+p.name, "")
		p.n.wakeAll()
	}
}

// clearOldProblem clears the message about the connection while the peer is connected. After a power cut, a peer can
// return an old message of this node after noteConnected has run.
func (p *peer) clearOldProblem() {
	p.mu.Lock()
	defer p.mu.Unlock() // noteFailure publishes a new problem only after this
	if p.exchanged && p.problem == "" {
		p.n.messages().Say(msgConnection+p.name, "")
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

// reconnectedSince reports whether the connection has come back after that time.
func (p *peer) reconnectedSince(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connectedSince.After(t)
}

// connectedAt reports whether the peer was connected when it, or a node whose changes it passes on, wrote a link with
// that stamp.
func (p *peer) connectedAt(s symlinktree.Stamp) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connectedStamp > 0 && p.problem == "" && s > p.connectedStamp
}

// session is one connection: greeting, comparison of the trees, then the live stream of changes.
func (p *peer) session(ctx context.Context) error {
	n := p.n
	asked := time.Now()
	hello, err := p.client.Hello(ctx, n.helloTo(p.name, ""))
	switch {
	case errors.Is(err, transport.ErrDuplicate):
		n.stopAsDuplicate(err)
		return err
	case errors.Is(err, transport.ErrContested):
		p.mu.Lock()
		p.answered = time.Now() // firstContactDone waits until it is clear whether another machine runs as this node
		p.mu.Unlock()
	}
	if err != nil {
		return err
	}
	if n.instances.wasRefused(p.name, hello.Epoch) {
		return fmt.Errorf("another machine than the one that stays as node %s answers at this address", p.name)
	}
	p.noteAnswer()
	p.setListens(hello.Listens)
	n.compareClock(p.name, hello.Clock, time.Since(asked))
	if err := n.sameCluster(hello); err != nil {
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
	n.spawn(func() { p.antiEntropy(ctx, cancel) })
	err = p.client.TreeStream(ctx, epoch, seq, func(entries []transport.TreeEntry, epoch, seq uint64, resync bool) error {
		if ahead := n.merge(p.name, entries); ahead > 0 {
			p.noteRefused(ahead, 0)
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

func (p *peer) antiEntropy(ctx context.Context, cancel context.CancelCauseFunc) {
	tick := time.NewTicker(p.n.cfg.AntiEntropy)
	defer tick.Stop()
	for {
		var retry <-chan time.Time
		ahead := p.refused()
		if ahead > 0 {
			retry = time.After(p.n.cfg.RetryMax)
		}
		var err error
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			_, _, err = p.exchange(ctx, false)
		case <-retry:
			if ahead <= p.n.tree.Clock().Limit() { // else the clock still refuses the links
				_, _, err = p.exchange(ctx, false)
			}
		case <-p.compare:
			err = p.fetchUnstored(ctx)
		}
		if err != nil {
			cancel(fmt.Errorf("compare trees with %s: %w", p.name, err))
			return
		}
	}
}

// exchange compares digests and fetches the directories that differ. It returns the end of the peer's change feed from
// before that, so that a stream from there misses nothing. gap: changes may have been missed since the last exchange.
func (p *peer) exchange(ctx context.Context, gap bool) (epoch, seq uint64, err error) {
	n := p.n
	p.mu.Lock()
	refusals := p.refusals
	p.mu.Unlock()
	before := n.tree.Clock().Now()
	root, dirs, epoch, seq, err := p.client.TreeDigests(ctx)
	if err != nil {
		return 0, 0, err
	}
	differ, refused := n.dirsToRecheck(p.name, gap)
	if root != n.tree.RootDigest() {
		differ = append(differ, differing(n.tree.DirDigests(), dirs)...)
	}
	if len(differ) == 0 {
		p.noteRefused(0, refusals)
		return epoch, seq, nil
	}
	slices.Sort(differ)
	differ = slices.Compact(differ)
	entries, err := p.client.TreeDirs(ctx, differ)
	if err != nil {
		n.refusedDeletions.remember(p.name, refused...)
		return 0, 0, err
	}
	p.noteRefused(n.merge(p.name, withoutLaterHeartbeats(entries, before)), refusals)
	return epoch, seq, nil
}

// withoutLaterHeartbeats removes heartbeats that are newer than the digests by which the directories were chosen. A heartbeat
// promises that everything before it is here, but a directory that was created after the digests is missing. The change
// feed brings both, in order.
func withoutLaterHeartbeats(entries []transport.TreeEntry, digests symlinktree.Stamp) []transport.TreeEntry {
	return slices.DeleteFunc(entries, func(e transport.TreeEntry) bool {
		return symlinktree.Stamp(e.Stamp) > digests && symlinktree.IsBeacon(e.Path)
	})
}

// differing returns the directories whose digests are not equal.
func differing(mine, theirs map[string][16]byte) (list []string) {
	for dir, sum := range theirs {
		if mine[dir] != sum {
			list = append(list, dir)
		}
	}
	for dir := range mine {
		if _, ok := theirs[dir]; !ok {
			list = append(list, dir) // it may hold tombstones for what we have
		}
	}
	return list
}

// noteRefused notes whether the clock of this node refuses links of the peer: ahead is the newest stamp of such a link.
// 0 means that an exchange has taken all links. It counts only if no link was refused since the exchange began, when
// refusals were counted.
func (p *peer) noteRefused(ahead symlinktree.Stamp, refusals int) {
	p.mu.Lock()
	if ahead > 0 {
		p.refusals++
	} else if p.refusals != refusals {
		ahead = p.newestRefused
	}
	changed := (ahead > 0) != (p.newestRefused > 0)
	p.newestRefused = ahead
	p.mu.Unlock()
	if changed {
		p.n.wakeAll()
	}
}

func (p *peer) refused() symlinktree.Stamp {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.newestRefused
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
		p.n.wakeAll()
	}
}

// caughtUp reports whether everything is here that the peer knew when it last greeted; mu is held.
func (p *peer) caughtUp() bool {
	return p.greeted == feedPos{} || p.seen.epoch == p.greeted.epoch && p.seen.seq >= p.greeted.seq
}
