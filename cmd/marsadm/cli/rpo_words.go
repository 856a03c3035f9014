package cli

import (
	"fmt"
	"math"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/format/wording"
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
)

// Verdict tells whether the target was met during the whole period.
func (r RPOResource) Verdict() rpoVerdict {
	switch {
	case r.Outside > 0:
		return missed
	case r.Within == 0:
		return unknown
	case r.Unknown > 0:
		return partlyUnknown
	}
	return met
}

// rpoColumns are the headings of Resource.Cells.
var rpoColumns = []string{"RPO target", "Worst", "99th pct", "In target", "Unknown", "No standby", "Failovers"}

// Cells returns the main figures for a row of a table.
func (r RPOResource) Cells() []string {
	target := rpoTargetText(r.Target)
	if r.Target == 0 {
		target = "0 (sync)"
	}
	return []string{target, r.worstText(), r.p99Text(), r.withinText(), spanOrNone(r.Unknown), r.noStandbyText(),
		fmt.Sprint(len(r.Failovers))}
}

func (r RPOResource) isRecorded() bool { return r.Within+r.Outside > 0 }

func spanOrNone(seconds float64) string {
	if seconds == 0 {
		return "none"
	}
	return wording.SpanRoundedUp(seconds)
}

func (r RPOResource) riskText(seconds *float64) string {
	switch {
	case seconds != nil:
		return wording.SpanRoundedUp(*seconds)
	case r.NoCopy > 0:
		return "no copy"
	}
	return "unknown"
}

// worstText does not hide the time without a copy, in which all data was at risk.
func (r RPOResource) worstText() string {
	if r.NoCopy > 0 && r.Worst != nil {
		return "no copy; else " + wording.SpanRoundedUp(*r.Worst)
	}
	return r.riskText(r.Worst)
}

func (r RPOResource) p99Text() string { return r.riskText(r.P99) }

func (r RPOResource) noStandbyText() string {
	if !r.isRecorded() {
		return "unknown"
	}
	return spanOrNone(r.NoStandby)
}

// withinText rounds down, so that only a period without a fault has 100 %.
func (r RPOResource) withinText() string {
	const tolerance = 1e-6 // of floating-point numbers
	return fmt.Sprintf("%.2f %%", math.Floor(1e4*r.WithinRatio+tolerance)/100)
}

// rpoLine is one statement about a resource.
type rpoLine struct {
	Label, Text string
	Bad         bool // it needs attention
}

// Lines returns all that the report knows of a resource in words, apart from its failovers.
func (r RPOResource) Lines() []rpoLine {
	target := rpoTargetText(r.Target)
	if len(r.OtherTargets) > 0 {
		target += "; earlier " + strings.Join(lists.Map(r.OtherTargets, rpoTargetText), ", ") + ", and each counts for its time"
	}
	lines := appendEach([]rpoLine{{Label: "RPO target", Text: target}}, "data at risk", r.riskLines())
	lines = append(lines,
		rpoLine{"in target", r.shareSentence(), r.Outside > 0},
		rpoLine{Label: "unknown", Text: spanOrNone(r.Unknown)},
		rpoLine{"no standby", r.standbySentence(), r.NoStandby > 0},
		testLine("last drill", r.Drill),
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

func (r RPOResource) riskLines() []rpoLine {
	switch {
	case r.Worst == nil && r.NoCopy > 0:
		return []rpoLine{{Text: "no other member had a usable copy", Bad: true}}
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
	noCopy := "worst: no copy for " + wording.SpanRoundedUp(r.NoCopy) + ", as in a sync or a split brain"
	return []rpoLine{{Text: noCopy, Bad: true}, {Text: "else at most " + worst}, percentile}
}

func (r RPOResource) standbySentence() string {
	if r.NoCopy > 0 {
		return r.noStandbyText() + "; no other usable copy for " + wording.SpanRoundedUp(r.NoCopy)
	}
	return r.noStandbyText()
}

func (r RPOResource) shareSentence() string {
	text := r.withinText() + " of the time"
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

// LossText tells what was lost.
func (f RPOFailover) LossText() string {
	var parts []string
	switch {
	case f.LossSeconds == nil:
	case *f.LossSeconds == 0:
		parts = append(parts, "no flushed write")
	default:
		parts = append(parts, "at most "+wording.SpanRoundedUp(*f.LossSeconds)+" of writes")
	}
	if f.LossBytes != nil && *f.LossBytes > 0 {
		parts = append(parts, "at least "+wording.SizeText(*f.LossBytes))
	}
	if parts == nil {
		return "unknown"
	}
	return strings.Join(parts, ", ")
}

// RTOText tells how long the service was down.
func (f RPOFailover) RTOText() string {
	if f.RTO == nil {
		return "unknown"
	}
	return wording.SpanRoundedUp(*f.RTO)
}

// Notes returns what limits the report as a whole.
func (r *RPOReport) Notes() []string {
	if len(r.Silent) == 0 {
		return nil
	}
	return []string{"the newest figures and failovers of unreachable nodes may be missing: " + strings.Join(r.Silent, ", ")}
}
