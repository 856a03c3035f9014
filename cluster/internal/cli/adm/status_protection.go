package adm

import (
	"maps"
	"slices"
	"strings"

	"mars/cluster/status"
)

// protection writes a sentence for each node that protects a past.
func (p *page) protection(list []status.ResourceSummary) {
	byHost := make(map[string][]string)
	for _, r := range list {
		for _, t := range r.Timelines {
			if t.Protected {
				byHost[t.Host] = append(byHost[t.Host], r.Resource)
			}
		}
	}
	if len(byHost) > 0 {
		p.b.WriteString("\n")
	}
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		names := strings.Join(byHost[host], ", ")
		if n := len(byHost[host]); n > manyResources && !p.all {
			names = countOf(n, "resource", "resources")
		}
		p.b.WriteString(wrapAt("", printable(host+" protects its past of "+names+"."), "  ", p.columns()))
	}
}
