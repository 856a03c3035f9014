package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/internal/sys/lists"
)

var factColours = map[string]string{status.FactRisk: yellow, status.FactUnknown: yellow}

// safetyRow shows how well a resource is protected. Similar resources share a row with their worst values.
type safetyRow struct {
	status.ResourceSummary
	others   []string          // the further resources of the row
	lost     int64             // the most data at risk of any of them, in bytes of log
	replicas map[cell][]string // hosts by their state, which is empty if it is the usual one
}

// resources writes the table of resources: those with problems first, then those with risks. With short, similar
// ones share a row, below which allNames lists them.
func (p *page) resources(list []status.ResourceSummary, short, allNames bool) {
	if len(list) == 0 {
		p.b.WriteString("no resources: describe them in cluster.yaml, and run marsadm apply cluster.yaml\n")
		return
	}
	rows := p.safetyRows(list, short)
	rank := map[string]int{status.FactUnknown: 1, status.FactRisk: 2}
	slices.SortStableFunc(rows, func(a, b *safetyRow) int {
		return cmp.Or(cmp.Compare(b.Severity(), a.Severity()), cmp.Compare(rank[b.Safety.State()], rank[a.Safety.State()]))
	})
	t := table{page: p, head: append([]string{"RESOURCE"}, lists.Map(status.FactHeadings(), strings.ToUpper)...)}
	for _, column := range []int{5, 4, 6} { // features that no resource uses
		if !slices.ContainsFunc(rows, func(r *safetyRow) bool { return r.Safety.Facts()[column-1].State != status.FactNone }) {
			t.optional = append(t.optional, column)
		}
	}
	if p.all { // the table of replicas follows, with the primaries
		t.optional = []int{1}
	} else {
		t.head, t.optional = append(t.head, "REPLICAS"), append(t.optional, len(t.head))
	}
	for _, r := range rows {
		cells := []cell{{r.Resource, levelColours[r.Level]}}
		if len(r.others) > 0 {
			cells[0].text += fmt.Sprintf(" and %d more", len(r.others))
		}
		for _, f := range r.Safety.Facts() {
			cells = append(cells, cell{f.Text, factColours[f.State]})
		}
		t.add(append(cells, r.replicaCell())...)
		if allNames && len(r.others) > 0 {
			t.note("also: " + strings.Join(r.others, ", "))
		}
	}
	t.write()
	if len(rows) < len(list) && !allNames {
		p.b.WriteString("marsadm status --verbose lists all resources.\n")
	}
}

// replicaCell names the replicas, those with an unusual state last.
func (r *safetyRow) replicaCell() (c cell) {
	var parts []string
	for _, state := range slices.SortedFunc(maps.Keys(r.replicas), func(a, b cell) int { return strings.Compare(a.text, b.text) }) {
		hosts := slices.Compact(slices.Sorted(slices.Values(r.replicas[state])))
		parts, c.colour = append(parts, strings.TrimSuffix(manyNames(hosts, 2)+": "+state.text, ": ")), state.colour
	}
	c.text = cmp.Or(strings.Join(parts, "; "), "none")
	return c
}

// briefState returns the state of a replica without its lag in the log; empty if the replica itself is as usual.
func (p *page) briefState(r status.ResourceSummary, m status.MemberSummary) cell {
	if m.Rest != nil && *m.Rest > 0 {
		m.Rest = nil
		m.Lag = nil
	}
	c := p.replicaState(r, m)
	switch {
	case c.text == upToDate, c.text == primaryUnreachable:
		return cell{}
	case m.Silent && m.NewsAge != nil && !p.noNews:
		c.text = "unreachable"
	case m.State != nil && m.State.Syncs():
		c.text, _, _ = strings.Cut(c.text, ",")
	}
	c.text = strings.NewReplacer(upToDate+" ", "", "(", "", ")", "").Replace(c.text)
	return c
}

// safetyRows returns a row for each resource. With short, resources share one if they differ only in amounts, ages and
// the hosts of their replicas.
func (p *page) safetyRows(list []status.ResourceSummary, short bool) (rows []*safetyRow) {
	alike := make(map[string]*safetyRow)
	for _, r := range list {
		replicas := lists.Filter(r.Members, func(m status.MemberSummary) bool { return !m.Primary })
		states := lists.Map(replicas, func(m status.MemberSummary) cell { return p.briefState(r, m) })
		key := safetyKey(r) + fmt.Sprint(slices.Sorted(slices.Values(lists.Map(states, func(c cell) string { return c.text }))))
		row := alike[key]
		if short && row != nil {
			row.others = append(row.others, r.Resource)
			row.add(r.Safety)
		} else {
			row = &safetyRow{ResourceSummary: r, replicas: make(map[cell][]string)}
			alike[key], rows = row, append(rows, row)
		}
		for i, m := range replicas {
			row.replicas[states[i]] = append(row.replicas[states[i]], m.Host)
		}
	}
	return rows
}

// safetyKey returns the facts of a resource without their amounts and ages.
func safetyKey(r status.ResourceSummary) string {
	key := r.Level
	if lostBytes(r.Safety) != nil {
		key += " with an amount"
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

// add keeps the larger loss, the shorter recovery window, and the older scrub and archive.
func (r *safetyRow) add(s status.Safety) {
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

// addLoss keeps the most bytes and the longest duration, which can be those of different resources. If one duration is
// unknown, the row has none.
func (r *safetyRow) addLoss(s status.Safety) {
	worst := &r.Safety
	first, added := lostBytes(*worst), lostBytes(s)
	if first == nil || added == nil {
		if exceeds(s.Loss.Seconds, worst.Loss.Seconds) {
			worst.Loss = s.Loss
		}
		return
	}
	if *added == 0 {
		return
	}
	if s.Loss.Seconds == nil || exceeds(s.Loss.Seconds, worst.Loss.Seconds) {
		worst.Loss.Seconds = s.Loss.Seconds
	}
	r.lost = max(r.lost, *first, *added)
	worst.Loss.Text = status.LossText(r.lost, worst.Loss.Seconds)
}

// lostBytes returns the amount that the loss of a resource shows; nil if it shows none.
func lostBytes(s status.Safety) *int64 {
	if s.SilentLossBytes > 0 {
		return &s.SilentLossBytes
	}
	return s.LossBytes
}

// exceeds reports whether both numbers are known, and a is the larger one.
func exceeds[T cmp.Ordered](a, b *T) bool { return a != nil && b != nil && *a > *b }

// autoFailover writes the voters, and whether each resource would fail over now. Equal answers share a line.
func (p *page) autoFailover(sum *status.Summary) {
	var lines, answers, failovers []string
	if sum.Voters != nil {
		lines = append(lines, "voters: "+sum.Voters.String())
	}
	resources := make(map[string][]string)
	for _, r := range sum.Resources {
		if r.AutoFailover == nil {
			continue
		}
		answer := r.AutoFailover.String()
		resources[answer] = append(resources[answer], r.Resource)
		if len(resources[answer]) == 1 {
			answers = append(answers, answer)
		}
		for _, t := range r.AutoFailover.Notable() {
			failovers = append(failovers, r.Resource+": "+t.String())
		}
	}
	for _, answer := range answers {
		lines = append(lines, p.problemText(status.Problem{Resources: resources[answer], Text: answer}))
	}
	p.resourceLines(slices.Concat(lines, failovers, timesAlone(sum)))
}

// timesAlone tells for which share of the last day the resources have had no standby, the largest share first.
func timesAlone(sum *status.Summary) []string {
	list := lists.Filter(sum.Resources, func(r status.ResourceSummary) bool {
		return r.AutoFailover != nil && status.AloneText(r.AutoFailover) != ""
	})
	slices.SortStableFunc(list, func(a, b status.ResourceSummary) int {
		return cmp.Compare(b.AutoFailover.NoStandbyShare, a.AutoFailover.NoStandbyShare)
	})
	return lists.Map(list, func(r status.ResourceSummary) string { return r.Resource + ": " + status.AloneText(r.AutoFailover) })
}
