package adm

import (
	"strings"

	"mars/cluster/internal/state/exclusion"
	"mars/cluster/status"
)

// operations writes the running operations. The tables of members and of verify show the other kinds.
func (p *page) operations(list []status.ResourceSummary) {
	t := table{page: p, head: []string{"RESOURCE", "RUNNING", "ON", "PROGRESS"}}
	count := 0
	for _, r := range list {
		for _, op := range r.Operations {
			if k := exclusion.Kind(op.Kind); k != exclusion.Sync && k != exclusion.Verify && k != exclusion.Repair {
				count++
				t.add(cell{r.Resource, ""}, cell{strings.TrimSpace(op.Kind + " " + op.Volume), ""}, cell{op.Host, ""}, cell{op.Progress, ""})
			}
		}
	}
	if count > 0 {
		p.b.WriteString("\n")
		t.write()
	}
}

// openings writes on which nodes the devices are open.
func (p *page) openings(list []status.ResourceSummary) {
	var lines []string
	for _, r := range list {
		for _, o := range r.Openings {
			lines = append(lines, strings.TrimSuffix(wrapAt("", printable(r.Resource+": "+o.String()), "  ", p.columns()), "\n"))
		}
	}
	p.resourceLines(lines)
}
