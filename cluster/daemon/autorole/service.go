// Package autorole carries out automatic failover in marsd, so that a standby replaces a failed primary without an
// administrator. The voters keep a role record for each resource, which names the holder of the primary role and its
// standbys.
//
// The Service of a node talks to the voters and exchanges heartbeats with its peers. The Part of each worker collects
// the facts for package plan, and enforces the role record.
package autorole

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"mars/cluster/daemon/raftstore"
	"mars/cluster/model/failover"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/symlinktree"
	"mars/transport"
)

// ClockOf returns the clock by which a node measures the leases that it holds and grants. A simulation replaces it.
var ClockOf = func(Config) func() time.Time { return time.Now }

const (
	// tick is how often the service checks whether time alone has changed a decision.
	tick = 200 * time.Millisecond
	// maxTickInterval is the delay of a tick from which on this node counts as stalled. It cannot judge its peers then.
	maxTickInterval = time.Second
	// idleTick replaces tick for a resource that has had no round for idleAfter, as long as the peers are steady.
	idleTick, idleAfter = 2 * time.Second, 5 * time.Second
)

// The channels of the transport.
const (
	voterChannel     = "voters-1"
	heartbeatChannel = "beacons-1"
)

// Config connects a Service with its node.
type Config struct {
	Node      string
	Tree      *symlinktree.Tree
	FS        vfs.FS
	Log       *slog.Logger
	Peer      func(node string) *transport.Peer
	TreeFails func() bool // /mars fails or hangs
	WakeAll   func()      // wakes the workers
}

// Service lets all resources of a node share the heartbeats and the calls to the voters. It is safe for concurrent use.
// Without voters it does nothing.
type Service struct {
	cfg     Config
	now     func() time.Time
	regroup chan struct{}

	queue     sync.Mutex // see enter
	mu        sync.Mutex // also guards the shared fields of the parts. It is never held during I/O
	group     *group
	parts     map[string]*Part // by key
	stop      stopState
	restarts  map[symlinktree.Resource]time.Time // the ends of ContinueRestart
	treeFails bool
}

// group is the state that is discarded when a new group of voters is founded.
type group struct {
	id        int64
	ctx       context.Context
	raftStore *raftstore.Store // nil: there are no voters
	started   time.Time
	awake     time.Time // since then this node has not stalled
	// majoritySilence is the result of raftstore.Store.MajoritySilence at the last tick.
	majoritySilence time.Duration
	records
	peers     map[string]*peer
	listeners map[*listener]bool
	wg        sync.WaitGroup
}

// New returns the service of a node.
func New(cfg Config) *Service {
	return &Service{
		cfg: cfg, now: ClockOf(cfg), regroup: make(chan struct{}, 1), group: &group{},
		parts: map[string]*Part{}, restarts: map[symlinktree.Resource]time.Time{},
	}
}

// enter takes mu for a part. The parts queue before it, so that a heartbeat never waits behind hundreds of busy
// workers.
func (s *Service) enter() {
	s.queue.Lock()
	s.mu.Lock()
}

func (s *Service) leave() {
	s.mu.Unlock()
	s.queue.Unlock()
}

// VotersChanged tells Run that the link voters can have another value.
func (s *Service) VotersChanged() { wait.TrySend(s.regroup) }

// Run works until ctx ends.
func (s *Service) Run(ctx context.Context) {
	stop := func() {}
	for id := int64(0); ctx.Err() == nil; _ = wait.For(ctx, s.regroup) {
		if voters := schema.Voters.Get(s.cfg.Tree); voters.ID > id && !trust.IsBackup(s.cfg.Tree, s.cfg.Node) {
			stop()
			id, stop = voters.ID, s.join(ctx, voters)
		}
	}
	stop()
}

// join voids all role records, and starts the work for a group.
func (s *Service) join(ctx context.Context, voters schema.VoterGroup) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	g := &group{id: voters.ID, ctx: ctx, started: s.now(), awake: s.now(), peers: map[string]*peer{}, listeners: map[*listener]bool{},
		records: records{known: map[string]record{}, ask: make(chan struct{}, 1)}}
	a := raftstore.New(raftstore.Config{Node: s.cfg.Node, Group: g.id, Tree: s.cfg.Tree, FS: s.cfg.FS, Log: s.cfg.Log, Timeout: s.leaderTimeout,
		Connect: func(ctx context.Context, node string, silence time.Duration, use func(io.ReadWriteCloser) error) error {
			return s.connect(ctx, node, voterChannel, silence, use)
		}})
	g.wg.Go(func() { a.Run(ctx) })
	s.mu.Lock()
	s.group = g
	for _, p := range s.parts {
		p.reset()
	}
	if len(voters.Nodes) > 0 {
		g.raftStore = a
		g.wg.Go(func() { s.swap(g) })
		g.wg.Go(func() { s.watch(g) })
	}
	s.mu.Unlock()
	s.cfg.WakeAll()
	return func() {
		cancel()
		g.wg.Wait()
	}
}

func (s *Service) connect(ctx context.Context, node, channel string, silence time.Duration, use func(io.ReadWriteCloser) error) error {
	peer := s.cfg.Peer(node)
	if peer == nil {
		return fmt.Errorf("%s has no address of %s", s.cfg.Node, node)
	}
	return peer.Channel(ctx, channel, silence, use)
}

// ServeChannel serves a connection from a full node; see transport.ChannelServer.
func (s *Service) ServeChannel(peer, channel string) (func(io.ReadWriteCloser), error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch g := s.group; {
	case g.raftStore == nil || g.ctx.Err() != nil:
		return nil, fmt.Errorf("%s knows no voters: %w", s.cfg.Node, transport.ErrBusy)
	case channel == voterChannel:
		return func(conn io.ReadWriteCloser) { g.raftStore.Serve(peer, conn) }, nil
	case channel == heartbeatChannel:
		return func(conn io.ReadWriteCloser) { s.answerHeartbeats(g, peer, conn) }, nil
	}
	return nil, fmt.Errorf("%s has no channel %s: %w", s.cfg.Node, channel, transport.ErrRefused)
}

// watch wakes the workers whose decisions have changed with time, and keeps the connections to their members.
func (s *Service) watch(g *group) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for last, checkedAll := s.now(), s.now(); wait.For(g.ctx, ticker.C) == nil; {
		fails := s.cfg.TreeFails()
		silence := g.raftStore.MajoritySilence()
		s.mu.Lock()
		now := s.now()
		if now.Sub(last) > maxTickInterval {
			g.awake = now
		}
		votersChanged := (silence > failover.VoterSilence) != (g.majoritySilence > failover.VoterSilence)
		g.majoritySilence = silence
		all := fails != s.treeFails || votersChanged || now.Sub(checkedAll) >= idleTick || !g.steady(now)
		if all {
			checkedAll = now
		}
		last, s.treeFails = now, fails
		needed := map[string]bool{}
		for _, p := range s.parts {
			if all || now.Sub(p.seen.at) < idleAfter {
				p.poll(now)
			}
			for _, m := range p.seen.members {
				needed[m.node] = needed[m.node] || m.unfit == ""
			}
		}
		s.keepConnections(g, needed)
		s.mu.Unlock()
	}
}

// later returns the later of two times.
func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
