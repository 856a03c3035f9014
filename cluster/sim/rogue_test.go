package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/symlinktree"
)

// rogue is a node that writes links of other nodes into its tree, from where its marsd sends them.
type rogue struct {
	*node
	backup bool // it also writes orders and tombstones, which only a member may
	random *rand.Rand
	values map[*schema.Row][]string // that it has seen
	forged map[symlinktree.Entry]bool
}

// isVictim reports whether the rogue forges a link.
func (r *rogue) isVictim(at schema.Place) bool {
	return at.Res == res && at.Host != r.name && !at.Traits.Has(schema.Local) && (r.backup || at.Traits.Has(schema.Authored))
}

// forge gives some links values that they, or those of another node, have had. It also claims that each member has
// replayed everything, and deletes all logs.
func (r *rogue) forge() {
	tree := r.life().node.Tree()
	set := func(path, value string) {
		if was, _ := tree.Get(path); was != value && tree.Touch(path, value) == nil {
			e, _ := tree.Entry(path)
			r.forged[e] = true
		}
	}
	s := tree.Snapshot()
	for _, dir := range s.AllDirs() {
		for _, e := range s.List(dir) {
			if at := schema.Find(e.Path); r.isVictim(at) {
				r.values[at.Row] = append(r.values[at.Row], e.Value)
				values := append([]string{"0", "1", r.name}, r.values[at.Row]...)
				switch n := r.random.IntN(16); {
				case n == 0 && r.backup:
					set(e.Path, symlinktree.Deleted)
				case n < 4:
					set(e.Path, values[r.random.IntN(len(values))])
				}
			}
		}
	}
	first := r.w.nodes[0]
	for _, m := range r.w.nodes[1:r.w.s.members] {
		set(schema.Replay.Of(res, m.name).Path, first.get(schema.Replay.Of(res, first.name).Path))
	}
	for log := range logs(first.files()) {
		r.w.links.noteForgedEnd(schema.Log.Of(res, log.Seq, log.Host).Path)
		if err := tree.Delete(schema.Log.Of(res, log.Seq, log.Host).Path); err != nil {
			r.w.violation("story", "%v", err)
		}
	}
}

// act forges links for some time, in which no other node may take one.
func (r *rogue) act(span time.Duration) {
	w := r.w
	for end := w.now() + span; w.now() < end && !w.failed(); {
		r.forge()
		w.until(w.now() + 300*time.Millisecond)
		for e := range r.forged {
			for _, n := range w.nodes[:w.s.members] {
				if s := n.snapshot(); s != nil {
					if have, _ := s.Entry(e.Path); have == e {
						w.violation("forged", "%s has %s -> %q from %s", n.name, e.Path, e.Value, r.name)
					}
				}
			}
		}
		w.check("beside a rogue node")
	}
}

// rogueStory: while b lags and while it is down, c forges links. b then catches up from the logs, and takes the role.
func rogueStory(backup, oldTrust bool) func(*world) {
	return func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		r := &rogue{w.nodes[2], backup, rand.New(rand.NewPCG(w.s.seed, 41)), map[*schema.Row][]string{}, map[symlinktree.Entry]bool{}}
		w.links.ignore(r.node)
		w.await("all keys are pinned", func() bool {
			return !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.snapshot() == nil || len(trust.Unpinned(n.snapshot())) > 0 })
		})
		everywhere := func(path, value string) {
			w.expect(a.life().node.Tree().Set(path, value) == nil, "cannot set %s", path)
			w.await("all nodes have "+path, func() bool { return b.get(path) == value && r.get(path) == value })
		}
		if oldTrust {
			everywhere(schema.Address.Of("old").To("10.9.9.9"))
		}
		if link := schema.Backup.Of(r.name); backup {
			everywhere(link.To(nil))
			w.expect(r.life().node.Tree().Delete(link.Path) == nil, "cannot delete %s", link.Path) // so that it sends everything
		}
		w.awaitWrites(a)
		b.must("pause-fetch")
		for round := range 4 {
			if round == 2 {
				w.stop(b)
			}
			a.must("log-rotate")
			r.act(1500 * time.Millisecond)
			a.marsadm(commandTime, "--force", "log-delete-all", string(res))
		}
		w.start(b)
		r.act(3 * time.Second)
		b.must("resume-fetch")
		r.act(time.Second)
		w.awaitFollower(b, a)
		w.handover(b)
		w.awaitWrites(b)
		w.expect(len(r.forged) > 100, "only %d links were forged", len(r.forged))
	}
}

// TestRogueNode: no member takes a forged link, or loses data or a log. With the old trust the checks have to fail.
func TestRogueNode(t *testing.T) {
	seeds := variants(1, 4, 12)
	for _, c := range []struct{ backup, oldTrust bool }{{false, false}, {true, false}, {false, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			once(t)
			t.Parallel()
			for seed := *firstFlag; seed < *firstFlag+seeds; seed++ {
				s := &schedule{seed: seed, nodes: 3, members: 2, disk: size, clocks: make([]time.Duration, 3),
					rotate: []int64{0, 16 << 10}[seed%2], metadata: crashfs.Journaled}
				log := &record{}
				r := run(t, s, options{log: log, script: rogueStory(c.backup, c.oldTrust)})
				if c.oldTrust && !r.has("forged") {
					t.Fatalf("seed %d: the old trust is not detected: %v", seed, r.found)
				} else if !c.oldTrust && len(r.found) > 0 {
					t.Fatalf("seed %d: %.1200v\nwhat happened: %s", seed, r.found[0], log.save(fmt.Sprint("rogue-", seed)))
				}
			}
		})
	}
}
