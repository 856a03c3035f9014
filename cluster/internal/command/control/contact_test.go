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
