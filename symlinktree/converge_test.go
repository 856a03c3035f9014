package symlinktree

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// world is a cluster without a network: its trees exchange entries in random order, with losses and duplicates, and
// their clocks differ.
type world struct {
	t      *testing.T
	rng    *rand.Rand
	nodes  []*simNode
	mail   []letter
	writes map[string]Entry // the newest entry ever written, by path
	ties   int
}

type simNode struct {
	tree *Tree
	real *fakeReal
	seen map[string]Stamp // the newest timestamp that this node has had, by path
	sent []uint64         // position for Since, by peer
}

type letter struct {
	to   int
	list []Entry
}

func newWorld(t *testing.T, seed uint64, nodes int, rule func(a, b Entry) bool) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 1)), writes: make(map[string]Entry)}
	for i := range nodes {
		real := &fakeReal{at: testNow + Stamp(w.rng.Int64N(int64(48*time.Hour)))}
		n := &simNode{real: real, seen: make(map[string]Stamp), sent: make([]uint64, nodes)}
		n.tree = open(t, t.TempDir(), Options{Node: fmt.Sprintf("n%d", i), Clock: NewClock(real.now)})
		if rule != nil {
			n.tree.wins = rule
		}
		w.nodes = append(w.nodes, n)
	}
	return w
}

func (w *world) path() string {
	r := Resource(fmt.Sprintf("r%d", w.rng.IntN(2)))
	return []string{schema.Primary.Of(r).Path, schema.TodoDir.Of(r, "n0").Path + "/attach", schema.Size.Of(r).Path, schema.UUID.Path, schema.Address.Of("n1").Path, schema.Time.Of("n0").Path, schema.Log.Of(r, 1, "n0").Path}[w.rng.IntN(7)]
}

// wrote records a write of node i, and checks that it is newer than what that node knew before.
func (w *world) wrote(i int, path string, before Entry) error {
	e, _ := w.nodes[i].tree.Entry(path)
	if e == before {
		return nil
	}
	if e.Stamp <= before.Stamp {
		return fmt.Errorf("node %d wrote %+v although it knew %+v", i, e, before)
	}
	w.book(e)
	return nil
}

func (w *world) book(e Entry) {
	if old, ok := w.writes[e.Path]; !ok || newer(e, old) {
		w.writes[e.Path] = e
	}
}

func (w *world) step() error {
	i := w.rng.IntN(len(w.nodes))
	n := w.nodes[i]
	n.real.at += Stamp(w.rng.Int64N(int64(time.Second)))
	if w.rng.IntN(50) == 0 {
		n.real.at -= Stamp(time.Hour) // the clock is set back
	}
	path := w.path()
	before, _ := n.tree.Entry(path)
	value := fmt.Sprintf("v%d", w.rng.IntN(5))
	switch op := w.rng.IntN(20); {
	case isLogName(path) || op < 3:
		if err := n.tree.Delete(path); err != nil {
			return err
		}
		return w.wrote(i, path, before)
	case op < 7:
		if err := n.tree.Set(path, value); err != nil {
			return err
		}
		return w.wrote(i, path, before)
	case op < 8:
		// An edit by hand, with a timestamp of the real clock, which may be old.
		if _, ok := n.tree.Get(path); ok {
			byHand(w.t, n.tree.Root()+"/"+path, value, n.real.at)
			if _, err := n.tree.Rescan(); err != nil {
				return err
			}
			return w.wrote(i, path, before)
		}
	case op < 9:
		w.tie(i)
	case op < 14:
		w.post(i)
	default:
		return w.deliver()
	}
	return nil
}

// tie writes different values with the same timestamp on two nodes.
func (w *world) tie(i int) {
	w.ties++
	path := "userspace/" + fmt.Sprintf("tie-%d", w.ties)
	for k, value := range []string{"x", "y"} {
		e := Entry{Path: path, Value: value, Stamp: testNow}
		if err := w.nodes[(i+k)%len(w.nodes)].tree.SetAt(path, value, e.Stamp); err == nil {
			w.book(e)
		}
	}
}

// post sends all entries, or those changed since the last time, to a random peer. The message may be lost.
func (w *world) post(i int) {
	n, to := w.nodes[i], w.rng.IntN(len(w.nodes))
	list, next, ok := n.tree.Since(n.sent[to])
	if !ok || w.rng.IntN(8) == 0 {
		list = all(n.tree)
	}
	n.sent[to] = next
	if w.rng.IntN(4) == 0 {
		return // lost
	}
	w.rng.Shuffle(len(list), func(a, b int) { list[a], list[b] = list[b], list[a] })
	w.mail = append(w.mail, letter{to, list})
}

// deliver merges a random message, and sometimes keeps it to be delivered again.
func (w *world) deliver() error {
	if len(w.mail) == 0 {
		return nil
	}
	k := w.rng.IntN(len(w.mail))
	l := w.mail[k]
	if w.rng.IntN(5) > 0 {
		w.mail = append(w.mail[:k], w.mail[k+1:]...)
	}
	_, err := w.nodes[l.to].tree.Merge("peer", l.list)
	return err
}

// monotone checks that no link of any node has got an older timestamp.
func (w *world) monotone() error {
	for i, n := range w.nodes {
		for _, e := range all(n.tree) {
			if e.Stamp < n.seen[e.Path] {
				return fmt.Errorf("node %d: %s went back from %v to %v", i, e.Path, n.seen[e.Path], e.Stamp)
			}
			n.seen[e.Path] = e.Stamp
		}
	}
	return nil
}

// settle lets all nodes exchange all entries until nothing changes.
func (w *world) settle() error {
	for round := 0; ; round++ {
		if round > 2*len(w.nodes) {
			return fmt.Errorf("entries still change after %d rounds", round)
		}
		moved := 0
		for _, a := range w.rng.Perm(len(w.nodes)) {
			for _, b := range w.rng.Perm(len(w.nodes)) {
				changed, err := w.nodes[b].tree.Merge("peer", all(w.nodes[a].tree))
				if err != nil {
					return err
				}
				moved += len(changed)
			}
		}
		if moved == 0 {
			return nil
		}
	}
}

// converged checks that all nodes have, on the disk and in memory, exactly the newest of all writes, including
// tombstones.
func (w *world) converged() error {
	want := make(map[string]string)
	for p, e := range w.writes {
		want[p] = e.Value + "@" + e.Stamp.String()
	}
	for i, n := range w.nodes {
		got := make(map[string]string)
		for _, e := range all(n.tree) {
			got[e.Path] = e.Value + "@" + e.Stamp.String()
		}
		if d := diff(want, got); d != "" {
			return fmt.Errorf("node %d differs from the newest writes:\n%s", i, d)
		}
		if d := diff(disk(w.t, n.tree.Root()), memory(n.tree)); d != "" {
			return fmt.Errorf("node %d: disk and memory differ:\n%s", i, d)
		}
		if n.tree.RootDigest() != w.nodes[0].tree.RootDigest() {
			return fmt.Errorf("node %d: the trees are equal but their digests differ", i)
		}
	}
	return nil
}

func (w *world) run(steps int) error {
	for s := range steps {
		if err := w.step(); err != nil {
			return fmt.Errorf("step %d: %w", s, err)
		}
		if s%20 == 0 {
			if err := w.monotone(); err != nil {
				return fmt.Errorf("step %d: %w", s, err)
			}
		}
	}
	if err := w.settle(); err != nil {
		return err
	}
	if err := w.monotone(); err != nil {
		return err
	}
	return w.converged()
}

// After a full exchange all nodes have the newest writes, whatever messages were lost or repeated before.
func TestConvergence(t *testing.T) {
	seed := testutil.Seed(t)
	for _, nodes := range []int{2, 3, 5} {
		if err := newWorld(t, seed+uint64(nodes), nodes, nil).run(400); err != nil {
			t.Errorf("%d nodes: %v", nodes, err)
		}
	}
}

// Negative control: wrong merge rules are detected.
func TestConvergenceDetectsWrongRules(t *testing.T) {
	for name, rule := range map[string]func(a, b Entry) bool{
		"ties go to whoever was first":    func(a, b Entry) bool { return a.Stamp > b.Stamp },
		"the larger value wins":           func(a, b Entry) bool { return a.Value > b.Value },
		"the last arrival wins":           func(a, b Entry) bool { return a != b },
		"tombstones lose":                 func(a, b Entry) bool { return newer(a, b) && !a.IsDeleted() },
		"stamps count in seconds only":    func(a, b Entry) bool { return a.Stamp/1e9 > b.Stamp/1e9 },
		"ties are decided the wrong way ": func(a, b Entry) bool { return a.Stamp > b.Stamp || (a.Stamp == b.Stamp && a.Value < b.Value) },
	} {
		caught := false
		for seed := uint64(1); seed <= 3 && !caught; seed++ {
			err := newWorld(t, seed, 3, rule).run(250)
			if caught = err != nil; caught {
				t.Logf("%s: %.100s", name, err.Error())
			}
		}
		if !caught {
			t.Errorf("the wrong rule was not detected: %s", name)
		}
	}
}
