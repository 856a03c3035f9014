package peers

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/transport"
)

const (
	RejoinRetries = 2           // times RetryMax: how often gossip asks lost members again
	LeaveTimeout  = time.Second // for the message that this node leaves
)

// RunGossip exchanges hints while the node runs. Gossip is advice (P11): it only makes nodes look sooner. Without it
// the change feeds and the retry loops do everything.
func (s *Set) RunGossip(ctx context.Context) {
	for s.gossip(ctx) {
	}
}

// RestartGossip makes gossip use the keys of a changed secret.
func (s *Set) RestartGossip() { wait.TrySend(s.secretsChanged) }

// gossip runs gossip until ctx ends. It returns true when it has to be called again, because the uuid of the cluster
// (two clusters were merged), the cluster secret, or the address of this node has changed.
func (s *Set) gossip(ctx context.Context) (again bool) {
	label, err := s.awaitUUID(ctx)
	if err != nil || trust.IsBackup(s.tree, s.cfg.Node) { // gossip needs the cluster secret
		return false
	}
	host, port, err := SplitAddr(s.cfg.Bind)
	if err != nil {
		return false // Validate has checked it
	}
	adv, advPort := s.advertisedAddr(host, port)
	g, err := transport.NewGossip(transport.GossipConfig{
		Identity: s.id, Node: s.cfg.Node, Label: label,
		BindAddr: host, BindPort: port, AdvertiseAddr: adv, AdvertisePort: advPort,
		Preset: GossipPreset(host), Peers: s.gossipPeers, Hint: s.hint, OnHint: s.onHint, OnMember: s.onMember,
		RejoinInterval: RejoinRetries * s.cfg.RetryMax, Log: s.log, Network: s.cfg.Network,
	})
	if err != nil {
		s.log.Warn("gossip is off: the cluster works on, and its nodes learn changes only from the peers to which "+
			"they are connected", logkey.Addr, s.cfg.Bind, logkey.Err, err)
		return false
	}
	defer g.Close()
	wake, stop := s.tree.Subscribe()
	defer stop()
	for {
		select {
		case <-ctx.Done():
			if !s.cfg.HandsOver() { // the next marsd replaces it at once
				g.Leave(LeaveTimeout)
			}
			return false
		case <-s.secretsChanged:
			return true
		case <-wake:
			if id, ok := s.uuid(); ok && id != label {
				return true
			}
			if a, p := s.advertisedAddr(host, port); a != adv || p != advPort {
				// Only a node that has left can come back at another address at once.
				g.Leave(LeaveTimeout)
				return true
			}
			if s.count() <= FullMesh { // else each change would make all nodes pass on the hints of all nodes
				g.Broadcast()
			}
		}
	}
}

// uuid returns the uuid of the cluster, also a broken one; ok is false while the node joins.
func (s *Set) uuid() (id string, ok bool) {
	link := schema.UUID.Read(s.tree)
	return link.V, link.State == schema.Present || link.State == schema.Broken
}

// awaitUUID waits until a joining node knows the uuid of its cluster. Gossip has it as its label, so that clusters do
// not mix.
func (s *Set) awaitUUID(ctx context.Context) (string, error) {
	for {
		if id, ok := s.uuid(); ok {
			return id, nil
		}
		if wait.Sleep(ctx, s.cfg.RetryMin) != nil {
			return "", ctx.Err()
		}
	}
}

func (s *Set) advertisedAddr(host string, port int) (string, int) {
	if h, p, err := SplitAddr(schema.Address.Of(s.cfg.Node).Get(s.tree)); err == nil {
		return h, p
	}
	return host, port
}

// GossipPreset returns the fast timing for loopback addresses.
func GossipPreset(host string) transport.Preset {
	if ip := net.ParseIP(host); ip != nil && ip.IsLoopback() {
		return transport.PresetLocal
	}
	return transport.PresetWAN
}

func (s *Set) gossipPeers() (out []string) {
	addresses := s.addresses()
	for _, name := range slices.Sorted(maps.Keys(addresses)) {
		if ip, port, err := SplitAddr(addresses[name]); err == nil && !trust.IsBackup(s.tree, name) {
			ip, _, _ = strings.Cut(ip, "%") // memberlist does not accept the zone of an address
			out = append(out, net.JoinHostPort(ip, strconv.Itoa(port)))
		}
	}
	return out
}

func (s *Set) hint() transport.Hint {
	return transport.Hint{Epoch: s.tree.Epoch(), Seq: s.tree.Seq(), Digest: s.tree.RootDigest()}
}

// onHint handles the hint of a peer with its present digest. If the trees differ and the peer is to be followed but has
// no session, it is tried at once.
func (s *Set) onHint(node string, h transport.Hint) {
	if p := s.get(node); p != nil && p.wanted.Load() && !p.isConnected() && h.Digest != s.tree.RootDigest() {
		p.nudge()
	}
}

func (s *Set) onMember(node string, alive bool) {
	s.log.Info("gossip", logkey.Peer, node, "alive", alive)
	if p := s.get(node); p != nil && alive && !p.isConnected() {
		p.nudge()
	}
}
