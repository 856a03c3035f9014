package peers

import (
	"strings"

	"mars/internal/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// compressLZ4 is the bit of LZ4, the only compression for the network.
const compressLZ4 = 0x02000000

// AffectsTraffic reports whether readTraffic reads a link.
func AffectsTraffic(path string) bool {
	return strings.HasPrefix(path, "defaults") || strings.HasPrefix(path, "resource-") && strings.Contains(path, "/defaults-")
}

// readTraffic returns the limits in the tree for what node sends, and whether it compresses.
func readTraffic(s *symlinktree.Snapshot, node string) (t transport.Traffic, compress bool) {
	classes := []string{"tree", "log", "sync"}
	fields := func(l *transport.Limits) []*int64 { return []*int64{&l.Tree, &l.Log, &l.Sync} }
	read := func(path string) (rate int64, ok bool) {
		v, ok := s.Get(path)
		if n := symlinktree.LeadingInt(v); n > 0 {
			rate = min(n, 1<<40) << 10
		}
		return rate, ok
	}
	limits := func(path func(key string) string) (l transport.Limits, any bool) {
		for i, c := range classes {
			rate, ok := read(path(symlinktree.TrafficLimit + c))
			*fields(&l)[i] = rate
			any = any || ok
		}
		return l, any
	}
	t.Limits, _ = limits(func(key string) string { return symlinktree.HostDefaultsPath(node, key) })
	for _, peer := range symlinktree.Hosts(s) {
		l := t.Limits
		for i, c := range classes {
			if rate, ok := read(symlinktree.HostDefaultsPath(node, symlinktree.TrafficLimit+c+"-"+peer)); ok {
				*fields(&l)[i] = rate
			}
		}
		if l != t.Limits {
			if t.Peers == nil {
				t.Peers = make(map[string]transport.Limits)
			}
			t.Peers[peer] = l
		}
	}
	for _, r := range symlinktree.Resources(s) {
		if l, any := limits(func(key string) string { return r.HostDefaultsPath(node, key) }); any {
			if t.Resources == nil {
				t.Resources = make(map[string]transport.Limits)
			}
			t.Resources[string(r)] = l
		}
	}
	v, set := s.Get(symlinktree.DefaultsPath("enabled-net-compressions"))
	mask, err := symlinktree.ParseMask(v)
	return t, !set || err != nil || mask&compressLZ4 != 0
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
func (s *Set) UsedCompression() int {
	now := s.server.Compressed()
	defer func() { s.compressedFrames = now }()
	if now != s.compressedFrames {
		return compressLZ4
	}
	return 0
}
