package peers

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"mars/cluster/daemon/admission"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/sys/crowd"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
	"mars/transport"
)

// Config is what a Set needs of its node. The settings are those of cluster.Config. All functions may be called
// concurrently.
type Config struct {
	Node, Bind string
	Version    string // names the software in greetings

	Heartbeat, AliveWindow, AntiEntropy, RetryMin, RetryMax, FirstContact time.Duration

	FS        vfs.FS
	Now       func() time.Time
	Log       *slog.Logger
	Network   transport.Network
	Transport transport.Config

	Links        func() *symlinktree.Snapshot  // the links of the cluster, without broken ones
	Resources    func() []symlinktree.Resource // those that the node stores
	CopiesFrom   func(peer string) bool        // reports whether the node copies a log from the peer
	HandsOver    func() bool                   // reports whether the node ends for a successor
	Wake         func()                        // wakes all resources, after a change that can concern them
	Spawn        func(func())                  // starts a goroutine that the node waits for when it stops
	FaultChanged func()                        // is called when the result of TreeFault has changed
	Duplicate    func(error)                   // stops the node, because another machine runs under its name
}

// Set keeps a node in contact with all other nodes of its cluster, and tracks which of them are alive. Call Attach and
// NewServer before Start; until then it has no peers.
type Set struct {
	cfg           Config
	log           *slog.Logger
	quiet         *crowd.QuietLogger
	tree          *symlinktree.Tree
	merger        *Merger
	signatures    *admission.Keys
	authenticator *admission.Authenticator
	gate          gate
	messages      message.Board // about the node
	id            *transport.Identity
	server        *transport.Server

	started          time.Time     // when Start began to contact the peers
	heartbeatPhase   int           // see SharesHeartbeat
	compressedFrames int64         // compressed frames sent until the last UsedCompression
	secretsChanged   chan struct{} // gossip has to start again
	followers        followers
	instances        instancesByNode
	unwritten        unwritten
	stalls           stallDetector

	mu           sync.Mutex // also guards the sessions of the peers
	known        map[string]*peer
	visited      time.Time // when visitSilent last looked for unreachable peers
	uncompressed bool      // peers are asked not to compress frames
}

// New returns a Set without peers.
func New(cfg Config) *Set {
	return &Set{cfg: cfg, log: cfg.Log, quiet: crowd.NewQuietLogger(cfg.Log, time.Minute), known: make(map[string]*peer),
		heartbeatPhase: rand.IntN(1 << 16), secretsChanged: make(chan struct{}, 1)}
}

// Attach sets the tree of the node, the merger through which the links of peers get into it, their signatures, and the
// authenticator that admits peers.
func (s *Set) Attach(tree *symlinktree.Tree, merger *Merger, signatures *admission.Keys, g *admission.Authenticator) {
	s.tree = tree
	s.merger = merger
	s.signatures = signatures
	s.authenticator = g
	fetch := func(name, addr string) (statusLinks, error) {
		return fetchStatusLinks(context.Background(), s.id.WithGate(g), s.cfg.Transport, name, addr)
	}
	s.gate = gate{Authenticator: g, unannounced: &unannouncedReleases{tree: tree, fetch: fetch}}
	s.messages = message.Board{Source: message.OfNode(s.cfg.Node), Tree: tree, Log: s.log, Now: s.cfg.Now}
}

// NewServer sets the identity of the node, and returns the server for its peers. h passes Hello and the requests for
// the tree on to s.
func (s *Set) NewServer(id *transport.Identity, h transport.Handler) *transport.Server {
	id = id.WithGate(s.gate)
	s.id, s.server = id, transport.NewServer(id, h, s.cfg.Transport)
	return s.server
}

// Start reads the first list of peers. The wait of FirstContactDone begins then.
func (s *Set) Start(ctx context.Context) {
	s.Refresh(ctx)
	s.started = time.Now() // reading a large tree from a cold disk may have taken minutes
}

func (s *Set) get(name string) *peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known[name]
}

// all returns the peers by name, because a simulated run has to be repeatable.
func (s *Set) all() []*peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byName()
}

// byName returns the peers sorted by name. mu is held.
func (s *Set) byName() []*peer {
	return slices.SortedFunc(maps.Values(s.known), func(a, b *peer) int { return strings.Compare(a.name, b.name) })
}

func (s *Set) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.known)
}

// compress sets whether peers are asked for compressed frames.
func (s *Set) compress(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uncompressed = !on
	for _, p := range s.known {
		p.client.SetCompression(on)
	}
}

// Stop ends all sessions.
func (s *Set) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.byName() {
		s.close(p)
	}
}

// close ends the session and the connection with a peer; mu is held.
func (s *Set) close(p *peer) {
	p.cancel()
	s.cfg.Spawn(func() { p.client.Close() })
}

// Client returns the connection to a peer; nil if there is none.
func (s *Set) Client(name string) *transport.Peer {
	if p := s.get(name); p != nil {
		return p.client
	}
	return nil
}

// Refresh updates the peers after the ips links: every other node with a usable address is a peer. What is known of a
// node stays when its address or its key changes.
func (s *Set) Refresh(ctx context.Context) {
	want := s.addresses()
	s.mu.Lock()
	defer s.mu.Unlock()
	before := make(map[string]nodeState)
	for _, p := range s.byName() {
		key := schema.Key.Of(p.name).Get(s.tree).Key
		replaced := key != "" && p.key != "" && key != p.key
		if old := p.key; replaced {
			s.cfg.Spawn(func() { s.server.DisconnectKey(old) })
		}
		p.key = cmp.Or(key, p.key)
		if want[p.name] != p.addr || replaced {
			s.close(p)
			delete(s.known, p.name)
			p.mu.Lock()
			before[p.name] = p.nodeState
			p.mu.Unlock()
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if s.known[name] != nil {
			continue
		}
		data, err := DataAddr(want[name])
		if err != nil {
			s.log.Error("peer has no usable address", logkey.Peer, name, logkey.Path, schema.Address.Of(name).Path, logkey.Err, err)
		}
		if err != nil || ctx.Err() != nil {
			continue
		}
		p := &peer{set: s, name: name, addr: want[name], retry: make(chan struct{}, 1), compare: make(chan struct{}, 1),
			recheck:    make(chan struct{}, 1),
			randomRank: rand.Uint64(), since: time.Now(), cancel: func() {},
			client: transport.NewPeer(s.id, name, data, s.cfg.Transport), nodeState: before[name]}
		p.key = schema.Key.Of(name).Get(s.tree).Key
		p.client.SetCompression(!s.uncompressed)
		s.known[name] = p
	}
}

// addresses returns the addresses of all other nodes by name.
func (s *Set) addresses() map[string]string {
	links := s.cfg.Links()
	list := make(map[string]string)
	for _, h := range symlinktree.Hosts(links) {
		if h != s.cfg.Node {
			list[h] = schema.Address.Of(h).Get(links)
		}
	}
	return list
}
