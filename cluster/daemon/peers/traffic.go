package peers

import (
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// compressLZ4 is the bit of LZ4. The masks have no bit for zstd, so this one stands for both.
const compressLZ4 = 0x02000000

// AffectsTraffic reports whether ApplyTraffic has to follow a change of a link.
func AffectsTraffic(at schema.Place) bool {
	return at.Dir == schema.DefaultsDir.Row || at.Dir == schema.HostDefaultsDir.Row || at.Dir == schema.MemberDefaultsDir.Row
}

// readTraffic returns the limits in the tree for what node sends, and whether it compresses.
func readTraffic(s *symlinktree.Snapshot, node string) (t transport.Traffic, compress bool) {
	// limits returns l with the limits of the links that exist.
	limits := func(l transport.Limits, of func(class string) *schema.Link[int64]) (_ transport.Limits, any bool) {
		for class, rate := range map[string]*int64{"tree": &l.Tree, "log": &l.Log, "sync": &l.Sync} {
			if kib := of(class).Read(s); kib.State != schema.Missing {
				*rate, any = min(max(kib.V, 0), 1<<40)<<10, true
			}
		}
		return l, any
	}
	t.Limits, _ = limits(transport.Limits{}, func(class string) *schema.Link[int64] { return schema.TrafficLimit.Of(node, class) })
	for _, peer := range symlinktree.Hosts(s) {
		l, _ := limits(t.Limits, func(class string) *schema.Link[int64] { return schema.PeerTrafficLimit.Of(node, class, peer) })
		if l != t.Limits {
			if t.Peers == nil {
				t.Peers = make(map[string]transport.Limits)
			}
			t.Peers[peer] = l
		}
	}
	for _, r := range symlinktree.Resources(s) {
		if l, any := limits(transport.Limits{}, func(class string) *schema.Link[int64] {
			return schema.ResourceTrafficLimit.Of(r, node, class)
		}); any {
			if t.Resources == nil {
				t.Resources = make(map[string]transport.Limits)
			}
			t.Resources[string(r)] = l
		}
	}
	mask, set := schema.NetCompressions.Lookup(s)
	return t, !set || mask&compressLZ4 != 0
}

// ApplyTraffic puts the traffic settings in the tree into force.
func (s *Set) ApplyTraffic() {
	t, compress := readTraffic(s.cfg.Links(), s.cfg.Node)
	if err := s.server.SetTraffic(t); err != nil {
		s.log.Error("limits of traffic refused; those before stay in force", logkey.Err, err)
	}
	s.server.SetCompression(compress)
	s.compress(compress)
}

// UsedCompression returns the mask of compressions that were used for sending since the last call.
func (s *Set) UsedCompression() int64 {
	now := s.server.Compressed()
	defer func() { s.compressedFrames = now }()
	if now != s.compressedFrames {
		return compressLZ4
	}
	return 0
}

// Sent returns how much log and resync data this marsd has sent.
func (s *Set) Sent() schema.SentBytes {
	log, sync := s.server.Sent(transport.ClassLog), s.server.Sent(transport.ClassSync)
	return schema.SentBytes{Content: log.Content + sync.Content, Line: log.Wire + sync.Wire}
}

// PathUsage returns the counters of the network path to each peer.
func (s *Set) PathUsage() map[string]transport.PathUsage { return s.server.PathUsage() }
