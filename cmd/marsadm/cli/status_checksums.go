package cli

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/internal/sys/lists"
)

// checksums writes how much of each copy has checksums. The overview names only the resources that lack some.
func (p *page) checksums(list []status.ResourceSummary) {
	isMissing := func(c status.ChecksumReport) bool { return c.Percent < 100 && !c.NoSpace } // the latter is a problem
	var lines []string
	for _, r := range list {
		if len(r.Checksums) == 0 || !(p.all || slices.ContainsFunc(r.Checksums, isMissing)) {
			continue
		}
		shares := lists.Map(r.Checksums, func(c status.ChecksumReport) string { return fmt.Sprintf("%s %d %%", c.Host, c.Percent) })
		lines = append(lines, "checksums of "+r.Resource+": "+strings.Join(shares, ", "))
	}
	p.resourceLines(lines)
}
