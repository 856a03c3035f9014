package history

import (
	"strings"
	"testing"

	"mars/cluster/model/history/historytest"
	"mars/internal/testkit/testutil"
	"mars/logfile"
	"mars/symlinktree"
)

// TestWay: with all links, each replica follows the history of the designated primary, and no further than that member
// went.
func TestWay(t *testing.T) { seeds(t, 0, checkWay) }

func TestWayLong(t *testing.T) {
	testutil.Long(t)
	seeds(t, longSeeds, checkWay)
}

func checkWay(t *testing.T, seed uint64) {
	c := historytest.New(seed)
	for range 60 {
		c.Step(false)
		h := Read(c.Tree, historytest.Resource)
		for _, m := range c.Members() {
			got := h.Way(Replica{Node: m, At: c.At(m)})
			want, on := c.Way(m, c.Primary())
			ok := false
			switch {
			case m == c.Primary():
				ok = got.State == OwnHead
			case got.State == Wait:
				ok = c.Lost()
			case on && want.Gap && got.End == c.At(m).Offset:
				ok = got.State == Stop && got.Next.IsZero()
			case on && want.Gap:
				ok = got.State == Follow && got.End == want.End && got.Next.IsZero()
			case on:
				ok = got.State == Follow && got.End == want.End && got.Next == want.Next
			default:
				ahead, _ := c.Way(c.Primary(), m)
				ok = got.End == c.At(m).Offset && got.Next.IsZero() && (got.State == Stop || ahead != historytest.Step{})
			}
			if !ok {
				t.Fatalf("seed %d: %s at %v has the way %+v, want %+v %v\n%s\n%s", seed, m, c.At(m), got, want, on, strings.Join(c.Events, "\n"), dump(c.Tree))
			}
		}
	}
}

// TestWayKeepsToTheHead: while links arrive late, no replica is sent to a position where the member that it follows has
// not been.
func TestWayKeepsToTheHead(t *testing.T) { seeds(t, 0, checkLateWay) }

func TestWayKeepsToTheHeadLong(t *testing.T) {
	testutil.Long(t)
	seeds(t, longSeeds, checkLateWay)
}

func checkLateWay(t *testing.T, seed uint64) {
	lateViews(seed, func(c *historytest.Cluster, view *historytest.Arrival, h *History) {
		for _, m := range c.Members() {
			at := c.At(m)
			got := h.Way(Replica{Node: m, At: at})
			if got.State != Follow || (got.End == at.Offset && got.Next.IsZero()) {
				continue // it stays where it is
			}
			want, on := c.Way(m, got.Head)
			own := at.Log.Host == got.Head && got.End < 0 // what the head has written itself is its history
			tooFar := !own && want.End >= 0 && (got.End < 0 || got.End > want.End)
			elsewhere := !got.Next.IsZero() && (got.Next != want.Next || got.End != want.End || want.Gap)
			if !on || tooFar || elsewhere {
				t.Fatalf("seed %d: %s at %v has the way %+v, want %+v %v\n%s\n%s", seed, m, at, got, want, on, strings.Join(c.Events, "\n"), dump(view))
			}
		}
	})
}

// TestWayBeforeUnknownGap: a history that begins after a gap has no log in common with a replica before the gap,
// and so does not tell how that replica continues.
func TestWayBeforeUnknownGap(t *testing.T) {
	gap := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: 10, Origin: "a"}
	h := historyOf(map[int]map[string]symlinktree.Version{
		1:  {"c": symlinktree.NewVersion(1, "a", 100, "")},
		10: {"a": gap},
		11: {"a": symlinktree.NewVersion(11, "a", 50, gap.String())},
	})
	if rel := h.relate(h.ancestry("c"), h.ancestry("a")); rel.Kind != BeforeGap {
		t.Fatalf("c is %v, want before a gap", rel.Kind)
	}
	log := logfile.Name{Seq: 1, Host: "a"}
	w := h.Way(Replica{Node: "c", At: logfile.Position{Log: log, Offset: 100}})
	if len(w.Path) != 1 || w.Path[0].Log != log || !w.Next.IsZero() {
		t.Errorf("the way is %+v, want only %v", w, log)
	}
}

// TestNeeded: no log is deleted that a member can replay, and no version link that shows how members are related. No
// log after a gap is kept for a replica before it.
func TestNeeded(t *testing.T) { seeds(t, 0, checkNeeded) }

func TestNeededLong(t *testing.T) {
	testutil.Long(t)
	seeds(t, longSeeds, checkNeeded)
}

func checkNeeded(t *testing.T, seed uint64) {
	c := historytest.New(seed)
	for range 60 {
		c.Step(false)
		h := Read(c.Tree, historytest.Resource)
		needs := h.Needs()
		links, _ := h.NeededLinks()
		for seq := 1; seq < c.At(c.Primary()).Log.Seq+20; seq++ {
			want := false
			for _, m := range c.Members() {
				rel := c.Compare(m, c.Primary())
				before := !rel.Has && rel.Gap
				want = want || (!before && seq >= c.Disk(m).Log.Seq) || (before && c.CanReplay(m, c.Primary(), seq))
				if fork := h.Relate(m, c.Primary()); fork.Kind == Diverged && !fork.Common.Log.IsZero() && !h.isPrimary[m] {
					want = want || seq >= h.firstAfter(fork.Common) // for its rejoin
				}
			}
			if got := needs.Has(seq); (want && !got) || (got && !want && !c.Lost()) || links > c.Foot() {
				t.Fatalf("seed %d: log %d is needed: %v, want %v, links from %d on, want %d\n%s\n%s", seed, seq, got, want, links, c.Foot(), strings.Join(c.Events, "\n"), dump(c.Tree))
			}
		}
	}
}
