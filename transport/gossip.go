package transport

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"mars/internal/sys/crowd"
	"mars/internal/sys/wait"
)

// errNoUUID: gossip needs the uuid of the cluster. A joining node learns it on the data port, which needs only the
// secret, and starts gossip afterwards.
var errNoUUID = errors.New("cluster uuid is not known yet")

// Preset is a set of gossip intervals, see memberlist's Default...Config. With the zero value, a failure is detected
// within about 5 s.
type Preset int

const (
	PresetWAN   Preset = iota + 1 // 30 s; fewer packets, longer round trips
	PresetLocal                   // tests and demos on one machine
)

// GossipConfig are the settings of Gossip. Zero durations mean those of the preset.
type GossipConfig struct {
	Identity *Identity
	// Node is the node's name; it must be the identity's.
	Node string
	// BindAddr and BindPort (0: any) are for TCP and UDP. AdvertiseAddr and AdvertisePort are the address for peers, if
	// it differs. AdvertiseAddr must be set if BindAddr is unspecified.
	BindAddr      string
	BindPort      int
	AdvertiseAddr string
	AdvertisePort int
	// Label is the uuid of the cluster.
	Label  string
	Preset Preset

	// Peers returns the configured peers, "HOST:PORT" or better "NAME/HOST:PORT" of their gossip ports. It is called
	// before each round of joins.
	Peers func() []string
	// Hint returns the hint about this node's tree. It must not block.
	Hint func() Hint
	// OnHint and OnMember are called from one goroutine and may block. If the state of a node changes meanwhile, they
	// get only the latest one.
	OnHint   func(node string, h Hint)
	OnMember func(node string, alive bool)

	// RejoinInterval is the time between attempts to join configured peers that are not alive, plus or minus a quarter.
	// For a peer that does not answer it doubles up to six times the interval. Default 10 s.
	RejoinInterval time.Duration
	// HintInterval is the least time between two broadcasts. Default 100 ms.
	HintInterval time.Duration
	// ProbeInterval is how often one random member is probed. A member that does not answer for ProbeTimeout is
	// suspected, and considered dead after about SuspicionMult * log10(N+1) * ProbeInterval (at least SuspicionMult
	// intervals). GossipInterval is how often messages are sent, PushPullInterval how often states are compared with a
	// random member, DeadTime how long a dead member still gets messages.
	ProbeInterval, ProbeTimeout, GossipInterval, PushPullInterval, DeadTime, StreamTimeout time.Duration

	Log     *slog.Logger
	Network Network
}

// Gossip detects which nodes are alive and spreads hints. Its information can be late, wrong or lost.
type Gossip struct {
	cfg         GossipConfig
	log         *slog.Logger
	net         *gossipNet
	ml          *memberlist.Memberlist
	hints       *hintTable
	callbacks   *mailbox
	ctx         context.Context
	cancel      context.CancelFunc
	work        sync.WaitGroup
	hintChanged chan struct{}

	leave, closeOnce sync.Once
	leaveErr         error
	mu               sync.Mutex
	members          map[string]member
}

func (c *GossipConfig) validate() error {
	switch {
	case c.Identity == nil:
		return errors.New("no identity")
	case c.Node != c.Identity.Node():
		return fmt.Errorf("node is %q, identity is of %q", c.Node, c.Identity.Node())
	case c.Label == "" || c.Label == "(any)":
		return errNoUUID
	case len(c.Label) > memberlist.LabelMaxSize:
		return fmt.Errorf("uuid has %d characters, at most %d", len(c.Label), memberlist.LabelMaxSize)
	case c.BindPort < 0 || c.BindPort > 65535 || c.AdvertisePort < 0 || c.AdvertisePort > 65535:
		return fmt.Errorf("bad port %d or %d", c.BindPort, c.AdvertisePort)
	}
	for _, d := range []time.Duration{c.RejoinInterval, c.HintInterval, c.ProbeInterval, c.ProbeTimeout,
		c.GossipInterval, c.PushPullInterval, c.DeadTime, c.StreamTimeout} {
		if d != 0 && d < time.Millisecond {
			return fmt.Errorf("interval %v is below 1ms", d)
		}
	}
	return nil
}

// NewGossip starts gossip. No peer needs to be alive.
func NewGossip(cfg GossipConfig) (*Gossip, error) {
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	cfg.setDefaults()
	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	g := &Gossip{cfg: cfg, log: cfg.Log, hintChanged: make(chan struct{}, 1), members: map[string]member{}}
	quiet := crowd.NewQuietLogger(cfg.Log, time.Minute)
	advertise, err := cfg.advertise()
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	bind := net.JoinHostPort(cfg.BindAddr, strconv.Itoa(cfg.BindPort))
	if g.net, err = newGossipNet(cfg.Network, bind, advertise, cfg.Log, quiet); err != nil {
		return nil, fmt.Errorf("gossip on %s: %w", bind, err)
	}
	g.callbacks = newMailbox(cfg.OnMember, cfg.OnHint)
	g.hints = &hintTable{
		self: hashNode(cfg.Node), ownHint: cfg.Hint, onHint: g.callbacks.hint, quiet: quiet, now: time.Now,
		members: map[nodeHash]string{}, latest: map[nodeHash]wireHint{},
	}
	mc := g.memberlistConfig(quiet)
	g.hints.queue = &memberlist.TransmitLimitedQueue{NumNodes: g.aliveCount, RetransmitMult: mc.RetransmitMult}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.hints.publish()
	if g.ml, err = memberlist.Create(mc); err != nil {
		g.net.Shutdown()
		return nil, fmt.Errorf("gossip on %s: %w", bind, err)
	}
	g.work.Go(func() { g.callbacks.run(g.ctx) })
	g.work.Go(g.broadcastHints)
	g.work.Go(g.rejoin)
	return g, nil
}

// memberlist returns memberlist's configuration for the preset.
func (c *GossipConfig) memberlist() *memberlist.Config {
	switch c.Preset {
	case PresetWAN:
		return memberlist.DefaultWANConfig()
	case PresetLocal:
		return memberlist.DefaultLocalConfig()
	}
	return memberlist.DefaultLANConfig()
}

// setDefaults fills in the durations that are zero.
func (c *GossipConfig) setDefaults() {
	mc := c.memberlist()
	for _, d := range []struct {
		dst *time.Duration
		def time.Duration
	}{
		{&c.RejoinInterval, 10 * time.Second}, {&c.HintInterval, 100 * time.Millisecond},
		{&c.ProbeInterval, mc.ProbeInterval}, {&c.ProbeTimeout, mc.ProbeTimeout}, {&c.GossipInterval, mc.GossipInterval},
		{&c.PushPullInterval, mc.PushPullInterval}, {&c.DeadTime, mc.GossipToTheDeadTime}, {&c.StreamTimeout, mc.TCPTimeout},
	} {
		if *d.dst == 0 {
			*d.dst = d.def
		}
	}
}

func (c *GossipConfig) advertise() (netip.AddrPort, error) {
	var ip netip.Addr
	if c.AdvertiseAddr != "" {
		var err error
		if ip, err = netip.ParseAddr(c.AdvertiseAddr); err != nil {
			return netip.AddrPort{}, fmt.Errorf("address to advertise: %w", err)
		}
	}
	return netip.AddrPortFrom(ip, uint16(c.AdvertisePort)), nil
}

func (g *Gossip) memberlistConfig(quiet *crowd.QuietLogger) *memberlist.Config {
	c := &g.cfg
	mc := c.memberlist()
	mc.ProbeInterval = c.ProbeInterval
	mc.ProbeTimeout = c.ProbeTimeout
	mc.GossipInterval = c.GossipInterval
	mc.PushPullInterval = c.PushPullInterval
	mc.GossipToTheDeadTime = c.DeadTime
	mc.TCPTimeout = c.StreamTimeout
	mc.Name = c.Node
	mc.Label = c.Label
	keys := c.Identity.gossipKeys()
	mc.Keyring, _ = memberlist.NewKeyring(keys, keys[0]) // it fails only for keys of a wrong length
	mc.EnableCompression = false                         // hints are too small for LZW
	// After this time a dead node may come back at another address. Otherwise its first address would be kept for ever.
	mc.DeadNodeReclaimTime = mc.GossipToTheDeadTime
	mc.Transport = g.net
	mc.Delegate = g.hints
	events := gossipEvents{g}
	mc.Events = events
	mc.Alive = events
	mc.Conflict = events
	mc.Logger = log.New(&gossipLog{g.log, quiet}, "", 0)
	return mc
}

func (g *Gossip) aliveCount() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := 1
	for _, m := range g.members {
		if m.alive {
			n++
		}
	}
	return n
}

// Addr returns the gossip address for peers.
func (g *Gossip) Addr() string { return g.net.advertise.String() }

// Alive reports for each other node that was seen whether it seems alive. Dead ones are forgotten if there are more
// than about a thousand nodes.
func (g *Gossip) Alive() map[string]bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := make(map[string]bool, len(g.members))
	for name, m := range g.members {
		out[name] = m.alive
	}
	return out
}

// Broadcast sends this node's hint again soon.
func (g *Gossip) Broadcast() {
	wait.TrySend(g.hintChanged)
}

// hintPause returns the least time between two hints of a node. Each member passes each hint on, so the pause grows
// with the square of their number: the total traffic stays the same.
func hintPause(members int) time.Duration {
	return time.Duration(members*members) * 250 * time.Microsecond
}

func (g *Gossip) broadcastHints() {
	for wait.For(g.ctx, g.hintChanged) == nil {
		g.hints.publish()
		if wait.Sleep(g.ctx, max(g.cfg.HintInterval, hintPause(g.aliveCount()))) != nil {
			return
		}
	}
}

// Leave tells the other nodes that this one leaves gossip. Close is still needed.
func (g *Gossip) Leave(timeout time.Duration) error {
	g.leave.Do(func() {
		g.mu.Lock()
		closed := g.ctx.Err() != nil
		g.mu.Unlock()
		if closed {
			g.leaveErr = errClosed
			return
		}
		if err := g.ml.Leave(timeout); err != nil {
			g.leaveErr = fmt.Errorf("gossip: leave: %w", err)
		}
	})
	return g.leaveErr
}

// Close stops gossip; the other nodes detect that this one is gone. When it returns, no callback runs any more and all
// sockets are closed. A probe of memberlist that waits for its answer can still run for the probe interval.
func (g *Gossip) Close() error {
	g.closeOnce.Do(func() {
		g.leave.Do(func() { g.leaveErr = errClosed }) // waits for a running Leave and prevents later ones
		g.cancel()
		g.ml.Shutdown()
		g.work.Wait()
	})
	return nil
}

// gossipEvents are memberlist's callbacks; they must not block.
type gossipEvents struct{ g *Gossip }

func (e gossipEvents) NotifyJoin(n *memberlist.Node)   { e.g.updateMember(n, true) }
func (e gossipEvents) NotifyLeave(n *memberlist.Node)  { e.g.updateMember(n, false) }
func (e gossipEvents) NotifyUpdate(n *memberlist.Node) { e.g.updateMember(n, true) }

// NotifyAlive refuses members with invalid names.
func (e gossipEvents) NotifyAlive(n *memberlist.Node) error { return checkName("node name", n.Name) }

// NotifyConflict is called when a name appears at two addresses.
func (e gossipEvents) NotifyConflict(old, other *memberlist.Node) {
	e.g.hints.quiet.Warn("conflict", "two addresses claim to be the same node; using the first one while it answers",
		"node", old.Name, "addr", old.Address(), "other", other.Address())
}

// maxDead is the number of members from which on dead ones are forgotten.
const maxDead = 1024

// member is the state of another node. It is a copy, because memberlist changes its own list while others read it.
type member struct {
	alive bool
	addr  string
}

func (g *Gossip) updateMember(n *memberlist.Node, alive bool) {
	if n.Name == g.cfg.Node {
		return
	}
	g.mu.Lock()
	changed := g.members[n.Name].alive != alive
	g.members[n.Name] = member{alive, n.Address()}
	if len(g.members) > maxDead {
		for name, m := range g.members {
			if !m.alive {
				delete(g.members, name)
			}
		}
	}
	g.mu.Unlock()
	if changed {
		g.hints.setMember(n.Name, alive)
		g.callbacks.member(n.Name, alive)
	}
}

// gossipLog receives memberlist's log lines. It logs them for debugging, except those that an operator must act upon.
type gossipLog struct {
	log   *slog.Logger
	quiet *crowd.QuietLogger
}

func (w *gossipLog) Write(p []byte) (int, error) {
	line := string(bytes.TrimSpace(p))
	line = strings.TrimPrefix(line, "[ERR] ")
	line = strings.TrimPrefix(line, "[WARN] ")
	switch {
	case strings.Contains(line, "installed keys could decrypt"):
		w.quiet.Warn("gossip-secret", "gossip refused: a node there "+ErrSecret.Error(), "detail", line)
	case strings.Contains(line, `unacceptable label ""`):
		w.quiet.Warn("gossip-garbage", "gossip refused: it is not from a node of any cluster", "detail", line)
	case strings.Contains(line, "unacceptable label"):
		w.quiet.Warn("gossip-label", "gossip refused: it is from another cluster (its uuid differs)", "detail", line)
	case strings.Contains(line, "UDP probes failed"):
		w.quiet.Warn("gossip-udp", "a node answers gossip over TCP but not over UDP: is a firewall in between?", "detail", line)
	default:
		w.log.Debug(line, "component", "gossip")
	}
	return len(p), nil
}
