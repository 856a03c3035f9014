package web

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

var factBadges = map[string]badge{status.FactGood: fine, status.FactNone: absent, status.FactUnknown: unknown, status.FactRisk: warning}

// resourceBadge is fine only if the resource has no problem, no risk and no unknown fact. A missing copy becomes
// critical with time, but its resource must not look like one that is down.
func resourceBadge(sum *status.Summary, r status.ResourceSummary) badge {
	switch {
	case isDown(r) || isReportedDown(sum, r):
		return down
	case isDegraded(r):
		return degraded
	}
	return worst(badgeOf(r.Level), factBadges[r.Safety.State()])
}

func isServed(r status.ResourceSummary) bool { return r.ServingPrimary() != "" }

// isDown reports whether a resource with a problem is known to lack its primary, or its service has failed.
func isDown(r status.ResourceSummary) bool {
	if isServed(r) {
		return r.Service != nil && serviceBadge(r.Service) == critical
	}
	isCertain := r.Safety.Runs.State == status.FactRisk && r.Severity() > status.Info
	return r.Primary != nil && r.Safety.SoundCopies != nil && (isCertain || r.Severity() == status.Critical)
}

// isReportedDown reports whether an incident above the table calls a resource down.
func isReportedDown(sum *status.Summary, r status.ResourceSummary) bool {
	return slices.ContainsFunc(sum.Incidents, func(in status.Incident) bool { return slices.Contains(in.Down, r.Resource) })
}

// isDegraded reports whether a resource runs with too few healthy copies, and is not losing data.
func isDegraded(r status.ResourceSummary) bool {
	lacksCopy := r.Safety.SoundCopies != nil && r.Safety.Copies.State == status.FactRisk
	losesData := len(r.Split) > 0 || len(r.Lost) > 0 || slices.ContainsFunc(r.Members, inEmergency)
	return isServed(r) && lacksCopy && r.Severity() > status.Info && !losesData
}

// resourceTable has a row for each resource: those that are down first, then those with problems, then those with
// risks.
func resourceTable(sum *status.Summary, m badges) *table {
	list := slices.Clone(sum.Resources)
	slices.SortStableFunc(list, func(a, b status.ResourceSummary) int {
		rankA, rankB := slices.Index(ranks, resourceBadge(sum, a)), slices.Index(ranks, resourceBadge(sum, b))
		if ranks[max(rankA, rankB)] == down {
			return rankB - rankA
		}
		return cmp.Or(cmp.Compare(b.Severity(), a.Severity()), rankB-rankA)
	})
	t := newTable("Resources", slices.Concat([]string{"Resource"}, status.FactHeadings(), []string{"Size"})...)
	for i, r := range list {
		cells := lists.Map(r.Safety.Facts(), func(f status.Fact) cell { return cell{Text: f.Text, Hint: f.Detail, Badge: factBadges[f.State]} })
		cells[0].Note = replicaNote(sum, r, m)
		t.add(rowOf(r.Resource, resourceBadge(sum, r)), append(cells, sizeCell(r))...)
		if b := t.Rows[i].Badge; b == down || b == degraded {
			t.Rows[i].Tag = string(b)
		}
		t.Rows[i].Words = filterWords[t.Rows[i].Badge]
		t.Rows[i].ID = rowID + strconv.Itoa(i)
	}
	return t
}

// filterWords has the words by which the filter finds the rows with a badge, apart from their texts.
var filterWords = map[badge]string{
	fine: "fine", unknown: "unknown", warning: "warning problem risk", degraded: "warning problem risk",
	critical: "critical problem risk", down: "critical problem risk",
}

// replicaNote names the members to which the log flows, with their unusual states.
func replicaNote(sum *status.Summary, r status.ResourceSummary, m badges) string {
	var hosts []string
	for _, member := range r.Members {
		_, backup := sum.BackupNodes[member.Host]
		switch rep := newReplica(r, member, m); {
		case member.Primary:
		case member.Silent:
			hosts = append(hosts, member.Host+" (unreachable)")
		case rep.Badge != fine && rep.State != upToDateWithProblem:
			hosts = append(hosts, member.Host+" ("+rep.State+")")
		case backup:
			hosts = append(hosts, member.Host+" (backup)")
		default:
			hosts = append(hosts, member.Host)
		}
	}
	if hosts == nil {
		return ""
	}
	if !isServed(r) { // an arrow would look like a failover
		return "copies: " + strings.Join(hosts, ", ")
	}
	return "→ " + strings.Join(hosts, ", ")
}

func sizeCell(r status.ResourceSummary) cell {
	c, writes := plain(wording.SizeText(r.SizeBytes)), int64(0)
	for _, member := range r.Members {
		if member.Primary && member.State != nil {
			writes += member.State.WriteRate
		}
	}
	if writes > 0 {
		c.Note = "writes " + rateText(writes)
	}
	return c
}

// verdict counts the resources by their safety.
func verdict(sum *status.Summary) string {
	count := make(map[badge]int)
	for _, r := range sum.Resources {
		count[resourceBadge(sum, r)]++
	}
	var parts []string
	for _, x := range []struct {
		n    int
		text string
	}{{count[down], "down"}, {count[degraded], "degraded"}, {count[critical] + count[warning], "with a problem or risk"},
		{count[unknown], "unknown"}, {count[fine], "fine"}} {
		if x.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", x.n, x.text))
		}
	}
	return strings.Join(parts, ", ")
}

// factTable explains the facts of one resource.
func factTable(s status.Safety) *table {
	t := newTable("Is the data safe?", "Question", "Answer", "Why")
	for i, f := range s.Facts() {
		t.add(row{Name: status.FactHeadings()[i], Badge: factBadges[f.State]}, cell{Text: f.Text, Badge: factBadges[f.State]}, plain(f.Detail))
	}
	return t
}

// lastCopyTable lists the deleted resources that a node protects. It has no links, because a new resource can have the
// same name.
func lastCopyTable(sum *status.Summary) *table {
	t := newTable("Last copies of deleted resources", "Resource", "Kept on", "To list its recovery points there")
	for _, host := range slices.Sorted(maps.Keys(sum.LastCopies)) {
		for _, res := range sum.LastCopies[host] {
			t.add(row{Name: res, Badge: warning}, nodeCell(sum, host), plain("marsadm timeline "+res))
		}
	}
	return t
}

// failoverTable tells whether each resource with automatic failover would fail over now.
func failoverTable(sum *status.Summary) *table {
	t := newTable("Automatic failover", "Resource", "If the primary fails now", "No standby, last day", "Last failover")
	for _, r := range sum.Resources {
		if a := r.AutoFailover; a != nil {
			m := warning
			if a.Ready {
				m = fine
			}
			last := strings.Join(lists.Map(a.Notable(), status.TakeoverReport.String), ". ")
			alone := fmt.Sprintf("%.2f %%", 100*a.NoStandbyShare)
			t.add(rowOf(r.Resource, m), plain(a.String()), plain(alone), plain(cmp.Or(last, "none within a day")))
		}
	}
	return t
}

func voterTable(v *status.VotersReport) *table {
	t := newTable("Voters", "Node", "State")
	if v == nil {
		return t
	}
	for _, node := range v.Nodes {
		m, state := fine, "votes"
		if slices.Contains(v.Missing, node) {
			m, state = warning, "missing"
		} else if !v.Quorum {
			m, state = critical, "has no quorum"
		}
		t.add(row{Name: node, Badge: m}, plain(state))
	}
	return t
}
