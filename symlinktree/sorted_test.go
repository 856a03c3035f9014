package symlinktree

import (
	"fmt"
	"runtime"
	"testing"

	"mars/symlinktree/internal/sorted"
)

// A change of one link costs about the same however many links and directories there are.
func TestCostOfOneChange(t *testing.T) {
	cost := func(links, dirs int) uint64 {
		list := make([]Entry, links)
		for i := range list {
			list[i].Path = fmt.Sprintf("resource-r/link-%07d", i)
		}
		subs := []*node{{path: "resource-r", links: sorted.Of(list)}}
		for i := range dirs {
			subs = append(subs, &node{path: fmt.Sprintf("resource-s%07d", i)})
		}
		top := &node{subs: sorted.Of(subs)}
		var a, b runtime.MemStats
		runtime.ReadMemStats(&a)
		const changes = 100
		for i := range changes {
			top = top.apply([]change{{Entry: Entry{Path: fmt.Sprintf("resource-r/link-%07d", i*links/changes), Value: "new"}}})
		}
		runtime.ReadMemStats(&b)
		return (b.TotalAlloc - a.TotalAlloc) / changes
	}
	if few, many := cost(2000, 100), cost(200_000, 10_000); many > 16<<10 || many > 8*few {
		t.Errorf("a change of one link copies %d bytes with 200,000 links, %d with 2,000", many, few)
	}
}
