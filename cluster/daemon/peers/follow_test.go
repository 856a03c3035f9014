package peers

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// Whichever nodes are down, changes reach all others, and each node follows only as many peers as necessary.
func TestChooseFollowed(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for _, count := range []int{2, 5, FullMesh + 1, FullMesh + 2, 50, 200} {
		for _, dead := range []int{0, count / 10, count / 2, count - 2} {
			name := func(i int) string { return fmt.Sprintf("n%03d", i) }
			down := make(map[string]bool)
			for _, i := range rng.Perm(count)[:dead] {
				down[name(i)] = true
			}
			follows := make(map[string]map[string]bool)
			for i := range count {
				var peers []candidate
				for j := range count {
					if j != i {
						peers = append(peers, candidate{name: name(j), randomRank: rng.Uint64(), down: down[name(j)], sharesResource: j == (i+7)%count})
					}
				}
				chosen := chooseFollowed(name(i), peers)
				follows[name(i)] = chosen
				if near := name((i + 7) % count); near != name(i) && !chosen[near] {
					t.Fatalf("%d nodes: %s does not follow %s, with which it shares a resource", count, name(i), near)
				}
				if dead == 0 && len(chosen) > max(FullMesh, randomPeers+2) {
					t.Fatalf("%d nodes: %s follows %d, more than necessary", count, name(i), len(chosen))
				}
			}
			for i := range count {
				if down[name(i)] {
					continue
				}
				heard, todo := map[string]bool{name(i): true}, []string{name(i)}
				for len(todo) > 0 {
					at := todo[0]
					todo = todo[1:]
					for next := range follows[at] {
						if !down[next] && !heard[next] {
							heard[next] = true
							todo = append(todo, next)
						}
					}
				}
				if len(heard) != count-dead {
					t.Fatalf("%d nodes, %d down: %s gets the changes of only %d nodes", count, dead, name(i), len(heard))
				}
			}
		}
	}
}
