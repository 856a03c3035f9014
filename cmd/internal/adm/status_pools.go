package adm

import (
	"fmt"
	"slices"

	"mars/cluster/status"
	"mars/internal/pool"
)

// pools writes the table of pools, if a node has one.
func (p *page) pools(nodes []status.NodeSummary) {
	if !slices.ContainsFunc(nodes, func(n status.NodeSummary) bool { return len(n.Pools) > 0 }) {
		return
	}
	t := table{page: p, head: []string{"POOL", "NODE", "KIND", ">DISKS", "SPACE FOR DISKS", "LABELS"},
		optional: []int{2, 3}}
	for _, n := range nodes {
		for _, x := range n.Pools {
			space := cell{size(x.FreeBytes) + " of " + size(x.LimitBytes) + " free", ""}
			if x.Problem != "" {
				space = cell{"broken", red}
			}
			t.add(cell{x.Name, ""}, cell{n.Host, ""}, cell{x.Kind, ""}, cell{fmt.Sprint(x.Disks), ""}, space,
				cell{pool.LabelText(x.Labels), ""})
		}
	}
	t.write()
	p.b.WriteString("\n")
}
