package peers

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/remote"
	"mars/cluster/model/trust"
	"mars/symlinktree"
)

// A node passes on in its change feed what it receives from others, so it need not follow all of them. In a large
// cluster it follows the members of its resources, the next node in the order of names, and randomPeers others. The
// ring of next nodes leaves no node out, and the random ones keep the paths short. Connections and copies of a change
// grow with the number of nodes, not with its square.
const (
	FullMesh    = 10 // with at most so many peers, all are followed
	randomPeers = 4
)

// candidate is a peer that chooseFollowed can choose.
type candidate struct {
	name           string
	randomRank     uint64
	sharesResource bool // stores a resource of this node
	down           bool // passes nothing on: it has not answered for a while, or is a backup node
}

// chooseFollowed returns the peers to follow; peers are sorted by name. A peer that is down stays chosen, and the next
// one is chosen, too. It is pure.
func chooseFollowed(node string, peers []candidate) map[string]bool {
	chosen := make(map[string]bool)
	for _, c := range peers {
		if c.sharesResource || len(peers) <= FullMesh {
			chosen[c.name] = true
		}
	}
	if len(peers) <= FullMesh {
		return chosen
	}
	choose := func(order []candidate, want int) {
		for _, c := range order {
			if want == 0 {
				return
			}
			chosen[c.name] = true
			if !c.down {
				want--
			}
		}
	}
	next, _ := slices.BinarySearchFunc(peers, node, func(c candidate, node string) int { return strings.Compare(c.name, node) })
	choose(slices.Concat(peers[next:], peers[:next]), 1)
	shuffled := slices.Clone(peers)
	slices.SortFunc(shuffled, func(a, b candidate) int { return cmp.Compare(a.randomRank, b.randomRank) })
	choose(shuffled, randomPeers)
	return chosen
}

// Follow starts sessions with the peers to be followed, and ends those with peers that are not to be followed any more.
func (s *Set) Follow(ctx context.Context) {
	for _, p := range s.follow(ctx, s.resourcePeers()) {
		p.clearProblem()
	}
}

// follow returns the peers with which it has ended sessions. resourcePeers are the members of the resources of this
// node.
func (s *Set) follow(ctx context.Context, resourcePeers map[string]bool) (left []*peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil {
		return nil
	}
	list := s.byName()
	candidates := make([]candidate, len(list))
	for i, p := range list {
		p.mu.Lock()
		candidates[i] = candidate{name: p.name, randomRank: p.randomRank, sharesResource: resourcePeers[p.name],
			down: p.problem != "" && time.Since(p.failing) > s.cfg.RetryMax}
		p.mu.Unlock()
		if len(list) > FullMesh && trust.IsBackup(s.tree, p.name) {
			candidates[i].down = true
		}
	}
	chosen := chooseFollowed(s.cfg.Node, candidates)
	for _, p := range list {
		p.wanted.Store(chosen[p.name])
		p.relayOnly.Store(resourcePeers != nil && !resourcePeers[p.name])
		if chosen[p.name] {
			p.start(ctx)
		} else if p.running && !p.visited {
			p.cancel()
			p.running = false
			left = append(left, p)
		}
	}
	s.visitSilent(ctx, list)
	return left
}

// resourcePeers returns the members and diskless clients of the resources of this node; nil in a small cluster, where
// all peers are followed.
func (s *Set) resourcePeers() map[string]bool {
	if s.count() <= FullMesh {
		return nil
	}
	members := make(map[string]bool)
	links := s.tree.Snapshot()
	for _, r := range s.cfg.Resources() {
		for _, m := range symlinktree.Members(links, r) {
			members[m] = true
		}
		for _, o := range remote.Attachments(links, r) {
			members[o.Host] = true
		}
	}
	return members
}

// visitSilent starts sessions with peers that have been unreachable for AliveWindow, because perhaps only this node can
// reach them: with all that have greeted this node, and with one of the others at random. mu is held.
func (s *Set) visitSilent(ctx context.Context, list []*peer) {
	if time.Since(s.visited) < s.cfg.RetryMax {
		return
	}
	s.visited = time.Now()
	var rest []*peer
	for _, p := range list {
		if p.running {
			continue
		}
		p.mu.Lock()
		silent := time.Since(p.since) > s.cfg.AliveWindow && time.Since(p.lastNews) > s.cfg.AliveWindow
		greeted := p.greeted != feedPos{}
		p.mu.Unlock()
		switch {
		case silent && greeted:
			p.visited = true
			p.start(ctx)
		case silent:
			rest = append(rest, p)
		}
	}
	if len(rest) > 0 {
		p := rest[rand.IntN(len(rest))]
		p.visited = true
		p.start(ctx)
	}
}

// Visit starts a session with a peer if there is none. It returns false if there is no such peer.
func (s *Set) Visit(ctx context.Context, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.known[name]
	if p != nil && ctx.Err() == nil {
		p.visited = true
		p.start(ctx)
		p.nudge()
	}
	return p != nil
}
