package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"mars/internal/storage/archive"
)

// This file checks that a target restores what it lists, and that archive prune deletes only expired moments.

// listedPointsInTime returns the ends of the spans of a target, and the marks and noted times that it lists.
func (m *model) listedPointsInTime(a *archive.Archive, target string) (list []storedPointInTime) {
	if a == nil || slices.Contains(m.spoiled, target) { // checkOffers judges a target with damage
		return nil
	}
	for _, s := range a.Spans() {
		from, to := s.From.Time.Sub(m.w.begin), s.To.Time.Sub(m.w.begin)
		list = append(list, storedPointInTime{target, s.From.At.String(), s.Chain.Name, m.everyVersion(), from},
			storedPointInTime{target, s.To.At.String(), s.Chain.Name, m.everyVersion(), to})
		for _, name := range slices.Sorted(maps.Keys(m.times)) {
			if at := m.times[name]; from <= at && at <= to {
				text := m.w.begin.Add(at).Format(time.RFC3339Nano) // the name ends with the resource
				list = append(list, storedPointInTime{target, text, s.Chain.Name, m.onAnyBranch(name), at})
			}
		}
	}
	for _, c := range a.Chains {
		facts, _ := c.Facts(context.Background()) // Check reports the error
		for _, name := range slices.Sorted(maps.Keys(facts.Marks)) {
			if c.Has(facts.Marks[name]) && m.marks[name] != nil {
				list = append(list, storedPointInTime{target, name, c.Name, m.marks[name], never})
			}
		}
	}
	return list
}

// never is the time of a stored moment that does not expire.
const never = time.Duration(1 << 62)

// beginPrune promises what the target lists before archive prune.
func beginPrune(m *model, c *command) {
	if c.has("prune") && m.mendServer == nil {
		m.stored = append(m.stored, m.listedPointsInTime(m.openTarget(c.args[2]), c.args[2])...)
	}
}

// notePruned releases the moments that archive prune may have deleted, however it has ended. Without --force it only
// announces that. The newest moment always stays.
func (m *model) notePruned(c *command) {
	if !c.has("--force") {
		return
	}
	target, before := c.args[2], len(m.stored)
	span, _ := time.ParseDuration(c.args[3])
	m.stored = slices.DeleteFunc(m.stored, func(s storedPointInTime) bool { return s.target == target && s.at <= m.w.now()-span })
	if len(m.stored) == before || m.mendServer != nil || slices.Contains(m.spoiled, target) {
		return
	}
	m.demanded["pruned moment"] += before - len(m.stored)
	if m.listedPointsInTime(m.openTarget(target), target) == nil {
		m.w.violation("P24", "%q has deleted the newest moment", c)
	}
}

// drawPrune prunes a target that has moments. No backup runs meanwhile, because --force gives it no time to end.
func drawPrune(d drawer) string {
	target := d.pick(archiveTarget, backupTarget)
	if d.running() > 0 || d.mendServer != nil || (target == archiveTarget && d.openTarget(target) == nil) {
		return ""
	}
	line := fmt.Sprintf("%s: archive prune %s %s%s", d.member(), target, d.pick("2s", "2s", "10s"), d.pick("", " --force", " --force"))
	if target == backupTarget {
		backup := d.member() + ": backup r " + target
		return joinSteps(backup, d.write(), "sleep 2s", backup+d.pick("", " --force"), line, d.write(), operations["backup"].draw(d))
	}
	return line
}
