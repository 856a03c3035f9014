package history

import (
	"strings"
	"testing"

	"mars/cluster/model/history/historytest"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// headless is a tree in which no member is designated, and none ever was.
type headless struct{ symlinktree.Reader }

func (t headless) Get(path string) (string, bool) {
	if r := historytest.Resource; path == schema.Primary.Of(r).Path || path == schema.LastPrimary.Of(r).Path {
		return "", false
	}
	return t.Reader.Get(path)
}

// TestSharedWay: without a designated primary a replica replays what all members have that went on from its position,
// and stops where they diverge.
func TestSharedWay(t *testing.T) { seeds(t, 0, checkSharedWay) }

func TestSharedWayLong(t *testing.T) {
	testutil.Long(t)
	seeds(t, longSeeds, checkSharedWay)
}

func checkSharedWay(t *testing.T, seed uint64) {
	c := historytest.New(seed)
	for range 60 {
		c.Step(false)
		h := Read(headless{c.Tree}, historytest.Resource)
		for _, m := range c.Members() {
			got := h.Way(Replica{Node: m, At: c.At(m)})
			var ways []historytest.Step // of members that have finished the log
			parted := false
			for _, o := range c.Members() {
				if s, on := c.Way(m, o); on && !s.Next.IsZero() {
					ways = append(ways, s)
				} else if truth := c.Compare(m, o); truth.Has && truth.Lacks && truth.Common.Log == c.At(m).Log {
					parted = true
				}
			}
			if parted && (got.End < 0 || got.End > c.At(m).Offset || !got.Fork) && !c.Lost() {
				t.Fatalf("seed %d: %s at %v has the way %+v, although it has diverged from another member\n%s\n%s", seed, m, c.At(m), got, strings.Join(c.Events, "\n"), dump(c.Tree))
			}
			one := len(ways) > 0 && !parted
			for _, s := range ways {
				one = one && s == ways[0]
				goesOn := !got.Next.IsZero()
				if (goesOn && (got.Next != s.Next || got.End != s.End || s.Gap)) || got.End > s.End || (got.End < 0 && !c.Lost()) {
					t.Fatalf("seed %d: %s at %v has the way %+v, and another member %+v\n%s\n%s", seed, m, c.At(m), got, s, strings.Join(c.Events, "\n"), dump(c.Tree))
				}
			}
			if one && !ways[0].Gap && got.Next != ways[0].Next && !c.Lost() {
				t.Fatalf("seed %d: %s at %v has the way %+v, want %+v\n%s\n%s", seed, m, c.At(m), got, ways[0], strings.Join(c.Events, "\n"), dump(c.Tree))
			}
		}
	}
}
