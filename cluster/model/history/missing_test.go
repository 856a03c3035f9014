package history

import (
	"fmt"
	"testing"

	"mars/internal/format/value"
	"mars/logfile"
	"mars/symlinktree"
)

// b replays log 5 of a, and some of its version links are missing.
func TestMissingVersionLinks(t *testing.T) {
	sizes := []int64{0, 100, 200, 300, 400, 50}
	links := []string{""}
	for seq := 1; seq <= 5; seq++ {
		links = append(links, symlinktree.NewVersion(seq, "a", sizes[seq], links[seq-1]).String())
	}
	for _, c := range []struct {
		name     string
		gone     []int // missing links of b
		others   bool  // a has all links
		logs     []int // on this node
		cut      int   // this log is too short
		firstSeq int   // the first log of the replica
		want     string
	}{
		{"none", nil, false, []int{1, 2, 3, 4, 5}, 0, 0, "[]"},
		{"one", []int{3}, false, []int{1, 2, 3, 4, 5}, 0, 0, "[3]"},
		{"two side by side", []int{2, 3}, false, []int{1, 2, 3, 4, 5}, 0, 0, "[3 2]"},
		{"in two places", []int{2, 4}, false, []int{1, 2, 3, 4, 5}, 0, 0, "[4 2]"},
		{"all before it", []int{1, 2, 3, 4}, false, []int{1, 2, 3, 4, 5}, 0, 0, "[4 3 2 1]"},
		{"the current one as well", []int{3, 4, 5}, true, []int{4, 5}, 0, 0, "[4 3]"},
		{"gone with their logs", []int{1, 2}, true, []int{4, 5}, 0, 0, "[]"},
		{"a log is missing here, but another member has its link", []int{3, 4}, true, []int{4, 5}, 0, 0, "[4 3]"},
		{"a log is missing here", []int{2, 3}, false, []int{1, 3, 4, 5}, 0, 0, "[]"},
		{"before the first log", []int{1, 2, 3, 4}, true, []int{1, 2, 3, 4, 5}, 0, 4, "[4 3]"},
		{"a log is shorter than its link says", []int{2, 3}, false, []int{1, 2, 3, 4, 5}, 2, 0, "[]"},
	} {
		tree := map[int]map[string]symlinktree.Version{}
		for seq := 1; seq <= 5; seq++ {
			l, err := value.ParseVersion(links[seq])
			if err != nil {
				t.Fatal(err)
			}
			tree[seq] = map[string]symlinktree.Version{"b": l}
			if c.others {
				tree[seq]["a"] = l
			}
		}
		for _, seq := range c.gone {
			delete(tree[seq], "b")
		}
		var logs []logfile.Position
		for _, seq := range c.logs {
			logs = append(logs, logfile.Position{Log: logfile.Name{Seq: seq, Host: "a"}, Offset: sizes[seq]})
			if seq == c.cut {
				logs[len(logs)-1].Offset--
			}
		}
		got := []int{}
		for _, l := range historyOf(tree).Missing("b", logfile.Name{Seq: 5, Host: "a"}, logs, c.firstSeq) {
			got = append(got, l.Seq)
			if l.String() != links[l.Seq] {
				t.Errorf("%s: link %d is %s, want %s", c.name, l.Seq, l, links[l.Seq])
			}
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: %v, want %s", c.name, got, c.want)
		}
	}
}
