package cli

import (
	"cmp"
	"fmt"
	"slices"

	"mars/cluster/status"
	"mars/internal/format/wording"
)

// manyForecasts is the number of forecasts that status shows without --verbose.
const manyForecasts = 3

// forecasts writes a note for each member that does not keep up, the fastest growing backlog first.
func (p *page) forecasts(resources []status.ResourceSummary) {
	type note struct {
		growth int64
		text   string
	}
	var notes []note
	for _, r := range resources {
		for _, f := range r.Forecasts {
			notes = append(notes, note{f.Growth, r.Resource + ": " + f.Text})
		}
	}
	if len(notes) == 0 {
		return
	}
	slices.SortStableFunc(notes, func(a, b note) int { return cmp.Compare(b.growth, a.growth) })
	if more := len(notes) - manyForecasts; more > 1 && !p.all {
		notes = append(notes[:manyForecasts], note{text: fmt.Sprintf("--verbose shows %d more backlogs", more)})
	}
	p.b.WriteString("\n")
	for _, n := range notes {
		p.note(n.text)
	}
}

// note writes a remark that is no problem.
func (p *page) note(text string) {
	p.b.WriteString(wording.Wrap("", "Note: "+printable(text)+".", "  ", p.columns()) + "\n")
}
