package history

import (
	"fmt"
	"testing"

	"mars/cluster/model/history/historytest"
	"mars/symlinktree"
)

// manyLogs returns the links of a resource with 5 members, of which the last one is half of the logs behind.
func manyLogs(b *testing.B, logs int) symlinktree.Reader {
	tree, err := symlinktree.Open(b.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		b.Fatal(err)
	}
	put := func(name, value string) {
		if err := tree.Set(historytest.Resource.Dir()+"/"+name, value); err != nil {
			b.Fatal(err)
		}
	}
	prev := ""
	members := []string{"a", "b", "c", "d", "e"}
	put("primary", "a")
	for seq := 1; seq <= logs; seq++ {
		v := symlinktree.NewVersion(seq, "a", int64(seq*100), prev)
		prev = v.String()
		for i, m := range members {
			if seq <= logs-i*logs/8 {
				put(fmt.Sprintf("version-%09d-%s", seq, m), prev)
				put("replay-"+m, symlinktree.Replay{Seq: seq, Origin: "a", Min: v.Pos}.String())
			}
		}
	}
	for _, m := range members {
		put("data-"+m, "/"+m)
	}
	return tree.Snapshot()
}

func BenchmarkRead(b *testing.B) {
	t := manyLogs(b, 500)
	for b.Loop() {
		Read(t, historytest.Resource)
	}
}

func BenchmarkRelateAll(b *testing.B) {
	h := Read(manyLogs(b, 500), historytest.Resource)
	for b.Loop() {
		for _, x := range h.Hosts() {
			for _, y := range h.Hosts() {
				if h.Relate(x, y).Kind == Unknown {
					b.Fatal("unknown")
				}
			}
		}
	}
}

func BenchmarkNeeds(b *testing.B) {
	h := Read(manyLogs(b, 500), historytest.Resource)
	for b.Loop() {
		h.Needs()
		h.NeededLinks()
	}
}
