package cli

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/format/wording"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
)

// rpoTimeFormat is how a report shows a time.
const rpoTimeFormat = "2006-01-02 15:04"

// rpoTargetText returns an RPO target in words.
func rpoTargetText(seconds float64) string {
	if seconds == 0 {
		return "no flushed write"
	}
	return wording.SpanRoundedUp(seconds)
}

// rpoVerdict is the result of a resource in one word.
type rpoVerdict string

// The verdicts.
const (
	met           rpoVerdict = "met"
	missed        rpoVerdict = "missed"
	partlyUnknown rpoVerdict = "partly unknown" // it was met whenever marsd has recorded, but that was not always
	unknown       rpoVerdict = "unknown"
	unprotected   rpoVerdict = "not yet protected" // a new resource has had no complete second copy so far
)

// Verdict tells whether the target was met during the whole period.
func (r RPOFigures) Verdict() rpoVerdict {
	switch {
	case r.Outside > 0:
		return missed
	case r.judged() == 0 && r.Unprotected > 0:
		return unprotected
	case r.Within == 0:
		return unknown
	case r.Unknown > 0:
		return partlyUnknown
	}
	return met
}

// Title returns the name of the resource, and whether it was deleted.
func (r RPOResource) Title() string {
	if r.Deleted {
		return r.Resource + " (deleted)"
	}
	return r.Resource
}

// VerdictText returns the verdict for a heading.
func (r RPOResource) VerdictText() string {
	if r.Verdict() == unprotected {
		return string(unprotected)
	}
	return "RPO " + string(r.Verdict())
}

// rpoColumn is a column of the overview.
type rpoColumn struct {
	Heading string
	text    func(RPOResource) string
}

// Cell returns the text of the column for a resource.
func (c rpoColumn) Cell(r RPOResource) string { return c.text(r) }

// Columns returns the columns of the overview. The loss of a site has one only if the cluster has sites.
func (r *RPOReport) Columns() []rpoColumn {
	columns := []rpoColumn{
		{"RPO target", RPOResource.targetCell}, {"Worst", RPOResource.worstText}, {"99th pct", RPOResource.p99Text},
		{"In target", RPOResource.withinText}, {"Unknown", func(r RPOResource) string { return spanOrNone(r.Unknown) }},
		{"No standby", RPOResource.noStandbyText},
	}
	if slices.ContainsFunc(r.Resources, func(r RPOResource) bool { return r.Site != nil }) {
		columns = append(columns, rpoColumn{"Site loss", RPOResource.siteCell})
	}
	return append(columns, rpoColumn{"Failovers", func(r RPOResource) string { return fmt.Sprint(len(r.Failovers)) }},
		rpoColumn{"Worst RTO", RPOResource.rtoCell}, rpoColumn{"Drills", RPOResource.drillsCell})
}

// notApplicable is the text of a cell without a value.
const notApplicable = "-"

// HasTarget is false for a deleted resource without figures, whose target is not recorded.
func (r RPOResource) HasTarget() bool { return !r.Deleted || r.isRecorded() || r.Unprotected > 0 }

func (r RPOResource) targetCell() string {
	switch {
	case !r.HasTarget():
		return "unknown"
	case r.Target == 0:
		return "0 (sync)"
	}
	return rpoTargetText(r.Target)
}

func (r RPOResource) siteCell() string {
	switch {
	case r.Site == nil:
		return notApplicable
	case r.Site.Unprotected > 0 && !r.Site.isRecorded():
		return allData
	}
	return r.Site.worstText()
}

// rtoCell does not let the known RTOs stand for an unknown one.
func (r RPOResource) rtoCell() string {
	if len(r.Failovers) == 0 {
		return notApplicable
	}
	text, longest := "", 0.0
	for _, f := range r.Failovers {
		switch {
		case f.RTO == nil:
			return "unknown"
		case *f.RTO >= longest:
			text, longest = f.RTOText(), *f.RTO
		}
	}
	return text
}

func (r RPOResource) drillsCell() string {
	failed := lists.Filter(r.Drills, func(d RPODrill) bool { return d.Result == eventlog.Failed })
	passed := lists.Filter(r.Drills, func(d RPODrill) bool { return d.Result == eventlog.Succeeded })
	switch {
	case len(failed) > 0:
		return fmt.Sprintf("%d of %d failed", len(failed), len(failed)+len(passed))
	case len(passed) > 0:
		return fmt.Sprintf("%d passed", len(passed))
	}
	return "none"
}

func (r RPOFigures) isRecorded() bool { return r.Within+r.Outside > 0 }

func spanOrNone(seconds float64) string {
	if seconds == 0 {
		return "none"
	}
	return wording.SpanRoundedUp(seconds)
}

// allData is the data at risk while no other member has a usable copy.
const allData = "all data"

func (r RPOFigures) riskText(seconds *float64) string {
	switch {
	case seconds != nil:
		return wording.SpanRoundedUp(*seconds)
	case r.NoCopy > 0:
		return allData
	case r.Verdict() == unprotected:
		return notApplicable
	}
	return "unknown"
}

// worstText does not hide the time without a copy.
func (r RPOFigures) worstText() string {
	if r.NoCopy > 0 {
		return allData
	}
	return r.riskText(r.Worst)
}

func (r RPOFigures) p99Text() string { return r.riskText(r.P99) }

func (r RPOFigures) noStandbyText() string {
	if !r.isRecorded() {
		return r.riskText(nil)
	}
	return spanOrNone(r.NoStandby)
}

// withinText rounds down, so that only a period without a fault has 100 %.
func (r RPOFigures) withinText() string {
	if r.Verdict() == unprotected {
		return notApplicable
	}
	const tolerance = 1e-6 // of floating-point numbers
	return fmt.Sprintf("%.2f %%", math.Floor(1e4*r.WithinRatio+tolerance)/100)
}

// rpoLine is one statement about a resource.
type rpoLine struct {
	Label, Text string
	Bad         bool // it needs attention
}

// Lines returns all that the report knows of a resource in words, apart from its failovers and drills.
func (r RPOResource) Lines() (lines []rpoLine) {
	if r.DeletedAt != nil {
		lines = append(lines, rpoLine{Label: "deleted", Text: r.DeletedAt.Format(rpoTimeFormat)})
	}
	if r.HasTarget() {
		lines = append(lines, rpoLine{Label: "RPO target", Text: r.targetSentence()})
	}
	if r.RTOTarget != nil {
		lines = append(lines, rpoLine{Label: "RTO target", Text: wording.SpanRoundedUp(*r.RTOTarget)})
	}
	if r.Unprotected > 0 {
		text := "not yet protected for " + wording.SpanRoundedUp(r.Unprotected) + ", without a complete second copy"
		lines = append(lines, rpoLine{"new resource", text, r.Verdict() == unprotected})
	}
	if r.Verdict() != unprotected {
		lines = appendEach(lines, "data at risk", r.riskLines())
		lines = append(lines,
			rpoLine{"in target", r.shareSentence(), r.Outside > 0},
			rpoLine{Label: "unknown", Text: spanOrNone(r.Unknown)},
			rpoLine{"no standby", r.standbySentence(), r.NoStandby > 0},
		)
	}
	if r.Site != nil {
		lines = appendEach(lines, "site loss", r.Site.siteLines())
	}
	lines = append(lines, testLine("last drill", r.Drill))
	if r.Deleted {
		return lines
	}
	lines = append(lines,
		rpoLine{"last verify", r.Verify.Text + ": " + r.Verify.Detail, r.Verify.State == status.FactRisk},
		testLine("archive check", r.ArchiveCheck),
	)
	lines = appendEach(lines, "retention", lists.Map(r.Timelines, func(t status.TimelineReport) rpoLine {
		return withProblem(t.String(), t.Problem)
	}))
	return appendEach(lines, "archive", lists.Map(r.Archives, func(a status.ArchiveReport) rpoLine {
		return withProblem(strings.TrimPrefix(a.String(), "archive: "), a.Problem)
	}))
}

func (r RPOFigures) targetSentence() string {
	if len(r.OtherTargets) == 0 {
		return rpoTargetText(r.Target)
	}
	return rpoTargetText(r.Target) + "; for a part of the period it was " + strings.Join(lists.Map(r.OtherTargets, rpoTargetText), " or ")
}

// siteLines describes the data at risk for the loss of the whole site of the primary.
func (r RPOFigures) siteLines() (lines []rpoLine) {
	if r.Unprotected > 0 {
		text := "not yet protected for " + wording.SpanRoundedUp(r.Unprotected) + ", without a complete copy at another site"
		lines = append(lines, rpoLine{Text: text, Bad: r.Verdict() == unprotected})
	}
	if r.Verdict() == unprotected {
		return lines
	}
	lines = append(lines,
		rpoLine{Text: "worst: " + r.worstText() + "; the target is " + rpoTargetText(r.Target)},
		rpoLine{Text: "in target: " + r.shareSentence(), Bad: r.Outside > 0},
	)
	if r.Unknown > 0 {
		lines = append(lines, rpoLine{Text: "unknown: " + spanOrNone(r.Unknown)})
	}
	if r.NoStandby > 0 {
		lines = append(lines, rpoLine{Text: "no standby at another site: " + spanOrNone(r.NoStandby), Bad: true})
	}
	return lines
}

func withProblem(text, problem string) rpoLine {
	if problem != "" {
		text += "; " + problem
	}
	return rpoLine{Text: text, Bad: problem != ""}
}

// appendEach appends lines with one label, or a line that says that there are none.
func appendEach(lines []rpoLine, label string, more []rpoLine) []rpoLine {
	if len(more) == 0 {
		more = []rpoLine{{Text: "none"}}
	}
	more[0].Label = label
	return append(lines, more...)
}

func (r RPOFigures) riskLines() []rpoLine {
	switch {
	case r.Worst == nil && r.NoCopy > 0:
		return []rpoLine{{Text: "all data, because no other member had a usable copy", Bad: true}}
	case r.Worst == nil:
		return []rpoLine{{Text: "unknown: no primary has stored figures for this period; it does so about every 15 minutes"}}
	}
	worst := wording.SpanRoundedUp(*r.Worst)
	if *r.Worst > 0 {
		worst += ", shortly before " + r.WorstBefore.Format(time.DateTime)
	}
	percentile := rpoLine{Text: "99th percentile: " + r.p99Text()}
	if r.NoCopy == 0 {
		return []rpoLine{{Text: "worst: " + worst}, percentile}
	}
	noCopy := "worst: all data for " + wording.SpanRoundedUp(r.NoCopy) + ", without a usable copy, as in a resync or a split brain"
	return []rpoLine{{Text: noCopy, Bad: true}, {Text: "at all other known times: at most " + worst}, percentile}
}

func (r RPOFigures) standbySentence() string {
	if r.NoCopy > 0 {
		return r.noStandbyText() + "; no other usable copy for " + wording.SpanRoundedUp(r.NoCopy)
	}
	return r.noStandbyText()
}

func (r RPOFigures) shareSentence() string {
	text := r.withinText() + " of " + wording.SpanRoundedUp(math.Round(1e3*r.judged())/1e3)
	if r.Outside > 0 {
		text += "; missed for " + wording.SpanRoundedUp(r.Outside)
	}
	return text
}

func testLine(label string, t *RPOTest) rpoLine {
	if t == nil {
		return rpoLine{Label: label, Text: "none recorded"}
	}
	result := "passed"
	if !t.Passed {
		result = "failed"
	}
	text := fmt.Sprintf("%s on %s at %s, in %s", result, t.Host, t.Time.Format(rpoTimeFormat), wording.SpanRoundedUp(t.Seconds))
	if t.ReadData != nil && !*t.ReadData {
		text += ", without reading the data"
	}
	return rpoLine{label, text, !t.Passed}
}

// PeriodText returns the time that the figures cover.
func (r RPOResource) PeriodText() string {
	return r.From.Format(rpoTimeFormat) + " to " + r.Until.Format(rpoTimeFormat)
}

// Move tells how the primary has changed.
func (f RPOFailover) Move() string {
	kind := "forced"
	if f.Automatic {
		kind = "automatic"
	}
	if f.From == "" {
		return kind + ", to " + f.To
	}
	return kind + ", from " + f.From + " to " + f.To
}

// CauseText tells why.
func (f RPOFailover) CauseText() string {
	if f.Cause == "" {
		return "not recorded"
	}
	return strings.TrimSpace(f.From + " " + f.Cause)
}

// LossText tells what was lost, and how sure that is.
func (f RPOFailover) LossText() string {
	var parts []string
	switch {
	case f.LossSeconds == nil:
	case *f.LossSeconds == 0:
		parts = append(parts, "no flushed write")
	default:
		parts = append(parts, "at most "+wording.SpanRoundedUp(*f.LossSeconds)+" of writes")
	}
	hasBytes := f.LossBytes != nil && *f.LossBytes > 0
	switch {
	case hasBytes && f.Measured:
		parts = append(parts, wording.SizeText(*f.LossBytes)+" of log")
	case hasBytes:
		parts = append(parts, "at least "+wording.SizeText(*f.LossBytes))
	}
	text := strings.Join(parts, ", ")
	switch {
	case parts == nil:
		return "unknown"
	case f.Measured:
		return text + " (measured)"
	case f.LossSeconds == nil:
		return text + "; the upper limit is unknown"
	}
	return text
}

// MissesRTO reports whether the outage is known to have lasted longer than the target.
func (f RPOFailover) MissesRTO() bool { return f.RTOMet != nil && !*f.RTOMet }

// RTOText tells how long the service was down, and whether that has met the target.
func (f RPOFailover) RTOText() string {
	switch {
	case f.RTO == nil:
		return "unknown"
	case f.RTOMet == nil:
		return wording.SpanRoundedUp(*f.RTO)
	case *f.RTOMet:
		return wording.SpanRoundedUp(*f.RTO) + ", met"
	}
	return wording.SpanRoundedUp(*f.RTO) + ", missed"
}

// HasFailed is false also for a drill that was interrupted.
func (d RPODrill) HasFailed() bool { return d.Result == eventlog.Failed }

// ResultText tells how the drill has ended, and why if it has not passed.
func (d RPODrill) ResultText() string {
	result := string(d.Result)
	if d.Result == eventlog.Succeeded {
		result = "passed"
	}
	text := fmt.Sprintf("%s on %s after %s", result, d.Host, wording.SpanRoundedUp(d.Seconds))
	if _, cause, ok := strings.Cut(d.Text, ": "); ok {
		text += ": " + strings.TrimSuffix(cause, ".")
	}
	return text
}

// TestedText names the steps of the drill.
func (d RPODrill) TestedText() string { return cmp.Or(d.Tested, "not recorded") }

// Notes returns what limits the report as a whole.
func (r *RPOReport) Notes() (notes []string) {
	if len(r.Silent) > 0 {
		notes = append(notes, "the newest figures and failovers of unreachable nodes may be missing: "+strings.Join(r.Silent, ", "))
	}
	if len(r.WithGaps) > 0 {
		notes = append(notes, "events may be missing from nodes whose marsd was killed or could not write: "+strings.Join(r.WithGaps, ", "))
	}
	return notes
}
