package control

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

func TestCutOff(t *testing.T) {
	for name, tt := range map[string]struct {
		peers, unheard, drained string
		noMajority, cutOff      bool
	}{
		"half of a pair":        {"c", "", "0", true, true},
		"this node saw c end":   {"b c", "", "0", false, false},
		"c can have run alone":  {"b c", "c", "0", false, true},
		"c was drained earlier": {"b c", "c", "1", false, false},
	} {
		tree := memtree.Tree{schema.Drained.Of("c").Path: tt.drained}
		gap := unreachableOf(tree, strings.Fields(tt.peers), []string{"c"}, strings.Fields(tt.unheard))
		if gap.NoMajority != tt.noMajority || gap.CutOff != tt.cutOff {
			t.Errorf("%s: %+v", name, gap)
		}
	}
}

func TestSeenStopping(t *testing.T) {
	for name, tt := range map[string]struct {
		alive, unheard string
		want           bool
	}{
		"c has shut down":              {"0", "", true},
		"c has vanished":               {"1", "", false},
		"c can have run again, unseen": {"0", "c", false},
	} {
		tree := memtree.Tree{schema.Alive.Of("c").Path: tt.alive}
		if gap := unreachableOf(tree, []string{"c"}, []string{"c"}, strings.Fields(tt.unheard)); gap.SeenStopping != tt.want {
			t.Errorf("%s: %+v", name, gap)
		}
	}
}
