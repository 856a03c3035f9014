package history

import (
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"mars/cluster/model/history/historytest"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

var (
	seed  = flag.Uint64("history.seed", 0, "play only this seed")
	count = flag.Uint64("history.seeds", testutil.ByTier[uint64](8, 25, 25), "play so many histories in a quick test")
)

// longSeeds is the number of histories in a long test, unless -history.seeds is larger.
const longSeeds = 100

// faulty are seeds that once found a fault.
var faulty = []uint64{170, 319, 1067, 1540, 2881}

// Bits of a seed that make hosts record the lineage of their logs: see historytest.New.
const (
	allRecord  = 0b11111 << 32
	someRecord = 0b10101 << 32
)

// seeds plays n histories without and with recorded lineage, or the number of a quick test if that is larger, and those that once found a fault.
func seeds(t *testing.T, n uint64, play func(t *testing.T, seed uint64)) {
	t.Helper()
	n = max(n, *count)
	if *seed > 0 {
		play(t, *seed)
		return
	}
	for _, s := range faulty {
		play(t, s)
	}
	for s := uint64(1); s <= n && !t.Failed(); s++ {
		play(t, s)
		play(t, s|[]uint64{allRecord, someRecord}[s%2])
	}
}

func want(c historytest.Truth) Kind {
	switch {
	case c.Equal:
		return Equal
	case c.Has && c.Lacks:
		return Diverged
	case c.Has && c.Gap:
		return AfterGap
	case c.Has:
		return Ahead
	case c.Gap:
		return BeforeGap
	}
	return Behind
}

// TestRelate: with all links, the relation of each pair of members is the true one.
func TestRelate(t *testing.T) { seeds(t, 0, checkRelate) }

func TestRelateLong(t *testing.T) {
	testutil.Long(t)
	seeds(t, longSeeds, checkRelate)
}

func checkRelate(t *testing.T, seed uint64) {
	c := historytest.New(seed)
	for range 60 {
		c.Step(false)
		h := Read(c.Tree, historytest.Resource)
		for _, a := range c.Members() {
			for _, b := range c.Members() {
				truth := c.Compare(a, b)
				got := h.Relate(a, b)
				if got.Kind == Unknown && c.Lost() && seed&allRecord != allRecord {
					continue
				}
				// Without a common log, an older gap counts, too.
				if unlogged := h.HasUnlogged(a, b) || h.HasUnlogged(b, a); unlogged != truth.Gap && (truth.Gap || got.Common.Log.Seq > 0) {
					t.Fatalf("seed %d: unlogged writes between %s and %s: %v, want %v\n%+v\n%s\n%s", seed, a, b, unlogged, truth.Gap, got, strings.Join(c.Events, "\n"), dump(c.Tree))
				}
				known := got.Common.Log.Seq > 0 && !truth.Gap
				if got.Kind != want(truth) || (known && (got.Common != truth.Common || got.ExtraA != truth.ExtraA || got.ExtraB != truth.ExtraB)) {
					t.Fatalf("seed %d: %s is %v to %s, want %v\n%+v\n%+v\n%s\n%s", seed, a, got.Kind, b, want(truth), got, truth, strings.Join(c.Events, "\n"), dump(c.Tree))
				}
			}
		}
		h.isPrimary[c.Primary()] = true
		for _, log := range h.Discarded(slices.Collect(maps.Keys(c.Logs()))) {
			if c.Wanted()[log] {
				t.Fatalf("seed %d: %s counts as discarded, but a member needs it\n%s\n%s", seed, log, strings.Join(c.Events, "\n"), dump(c.Tree))
			}
		}
	}
}

func dump(t symlinktree.Reader) string {
	var b strings.Builder
	for _, e := range t.List(historytest.Resource.Dir()) {
		b.WriteString(e.Path + " -> " + e.Value + "\n")
	}
	return b.String()
}

// TestNoFalseDivergence: while links arrive late, in another order or not at all, no member is reported as diverged
// unless it is.
func TestNoFalseDivergence(t *testing.T) { seeds(t, 0, checkNoFalseDivergence) }

func TestNoFalseDivergenceLong(t *testing.T) {
	testutil.Long(t)
	seeds(t, longSeeds, checkNoFalseDivergence)
}

func checkNoFalseDivergence(t *testing.T, seed uint64) {
	lateViews(seed, func(c *historytest.Cluster, view *historytest.Arrival, h *History) {
		for _, a := range c.Members() {
			for _, b := range c.Members() {
				if got, truth := h.Relate(a, b), want(c.Compare(a, b)); got.Kind == Diverged && truth != Diverged {
					t.Fatalf("seed %d: %s is reported as diverged from %s, but is %v\n%+v\n%s\n%s", seed, a, b, truth, got, strings.Join(c.Events, "\n"), dump(view))
				}
			}
		}
	})
}

// lateViews plays a cluster. It then shows the links that a node has which lacks the last ones: first without them,
// then with more and more.
func lateViews(seed uint64, show func(c *historytest.Cluster, view *historytest.Arrival, h *History)) {
	c := historytest.New(seed)
	rng := rand.New(rand.NewPCG(seed, 2))
	for range rng.IntN(30) {
		c.Step(false)
	}
	mark := c.Mark()
	for range 30 {
		c.Step(true)
	}
	for view := c.Tree.Since(mark, c.Gaps()); ; {
		h := Read(view, historytest.Resource)
		show(c, view, h)
		if !view.More(rng) {
			break
		}
	}
}
