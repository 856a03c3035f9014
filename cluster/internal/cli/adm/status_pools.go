package adm

import (
	"fmt"

	"mars/cluster/status"
	"mars/internal/format/poolspec"
)

// pools writes the table of pools, if a node has one.
func (p *page) pools(list []status.PoolReport) {
	if len(list) == 0 {
		return
	}
	t := table{page: p, head: []string{"POOL", "NODE", "KIND", ">DISKS", "SPACE FOR DISKS", "LABELS"},
		optional: []int{2, 3}}
	for _, x := range list {
		space := cell{size(x.FreeBytes) + " of " + size(x.LimitBytes) + " free", ""}
		if x.Problem != "" {
			space = cell{"broken", red}
		}
		t.add(cell{x.Name, ""}, cell{x.Host, ""}, cell{x.Kind, ""}, cell{fmt.Sprint(x.Disks), ""}, space,
			cell{poolspec.LabelText(x.Labels), ""})
	}
	t.write()
	p.b.WriteString("\n")
}
