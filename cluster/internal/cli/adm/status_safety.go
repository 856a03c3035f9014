package adm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/internal/sys/lists"
)

var factColours = map[string]string{status.FactRisk: yellow, status.FactUnknown: yellow}

// safetyRow is the safety of a resource, or the worst values of several that are alike.
type safetyRow struct {
	status.ResourceSummary
	others int
}

// safety writes how well each resource is protected: those with problems first, then those with risks.
func (p *page) safety(list []status.ResourceSummary) {
	if len(list) == 0 {
		return
	}
	rows := safetyRows(list, !p.all && len(list) > manyResources)
	rank := map[string]int{status.FactUnknown: 1, status.FactRisk: 2}
	slices.SortStableFunc(rows, func(a, b *safetyRow) int {
		return cmp.Or(cmp.Compare(b.Severity(), a.Severity()), cmp.Compare(rank[b.Safety.State()], rank[a.Safety.State()]))
	})
	t := table{page: p, head: []string{"RESOURCE", "RUNS ON", "COPIES", "WOULD LOSE", "PAST", "VERIFIED", "ARCHIVE"}, optional: []int{1}}
	for _, r := range rows {
		cells := []cell{{r.Resource, levelColours[r.Level]}}
		if r.others > 0 {
			cells[0].text += fmt.Sprintf(" and %d more", r.others)
		}
		for _, f := range r.Safety.Facts() {
			cells = append(cells, cell{f.Text, factColours[f.State]})
		}
		t.add(cells...)
	}
	t.write()
	p.b.WriteString("\n")
}

// safetyRows returns a row for each resource. With short, resources that differ only in amounts and ages share one.
func safetyRows(list []status.ResourceSummary, short bool) (rows []*safetyRow) {
	alike := make(map[string]*safetyRow)
	for _, r := range list {
		key := safetyKey(r)
		if row := alike[key]; short && row != nil {
			row.add(r.Safety)
			continue
		}
		alike[key] = &safetyRow{ResourceSummary: r}
		rows = append(rows, alike[key])
	}
	return rows
}

// safetyKey returns the facts of a resource without their amounts and ages.
func safetyKey(r status.ResourceSummary) string {
	key := r.Level
	if r.Safety.LossBytes != nil {
		r.Safety.Loss.Text = ""
	}
	for _, f := range r.Safety.Facts() {
		if f.Seconds != nil {
			f.Text = ""
		}
		key += fmt.Sprintln(f.State, f.Text)
	}
	return key
}

// add keeps the larger loss, the shorter past, and the older verify and archive.
func (r *safetyRow) add(s status.Safety) {
	r.others++
	worst := &r.Safety
	r.addLoss(s)
	if exceeds(worst.Past.Seconds, s.Past.Seconds) {
		worst.Past = s.Past
	}
	if exceeds(s.Verify.Seconds, worst.Verify.Seconds) {
		worst.Verify = s.Verify
	}
	if exceeds(s.Archive.Seconds, worst.Archive.Seconds) {
		worst.Archive = s.Archive
	}
}

// addLoss keeps the most bytes and the longest span, which can be those of different resources. If one span is unknown,
// the row has none.
func (r *safetyRow) addLoss(s status.Safety) {
	worst := &r.Safety
	if worst.LossBytes == nil || s.LossBytes == nil || *s.LossBytes == 0 {
		return
	}
	if s.Loss.Seconds == nil || exceeds(s.Loss.Seconds, worst.Loss.Seconds) {
		worst.Loss.Seconds = s.Loss.Seconds
	}
	worst.LossBytes = new(max(*worst.LossBytes, *s.LossBytes))
	worst.Loss.Text = status.LossText(*worst.LossBytes, worst.Loss.Seconds)
}

// exceeds reports whether both numbers are known, and a is the larger one.
func exceeds[T cmp.Ordered](a, b *T) bool { return a != nil && b != nil && *a > *b }

// autoFailover writes the voters, and whether each resource would fail over now. Equal answers share a line.
func (p *page) autoFailover(sum *status.Summary) {
	var lines, answers, takeovers []string
	if sum.Voters != nil {
		lines = append(lines, "voters: "+sum.Voters.String())
	}
	resources := make(map[string][]string)
	for _, r := range sum.Resources {
		if r.AutoFailover == nil {
			continue
		}
		answer := r.AutoFailover.String()
		if resources[answer] = append(resources[answer], r.Resource); len(resources[answer]) == 1 {
			answers = append(answers, answer)
		}
		for _, t := range r.AutoFailover.Notable() {
			takeovers = append(takeovers, r.Resource+": "+t.String())
		}
	}
	for _, answer := range answers {
		lines = append(lines, p.problemText(status.Problem{Resources: resources[answer], Text: answer}))
	}
	p.resourceLines(lists.Map(append(lines, takeovers...), func(line string) string {
		return strings.TrimSuffix(wrapAt("", printable(line), "  ", p.columns()), "\n")
	}))
}
