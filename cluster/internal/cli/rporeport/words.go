package rporeport

import (
	"fmt"
	"math"
	"strings"
	"time"

	"mars/cluster/internal/model/wording"
	"mars/cluster/status"
	"mars/internal/sys/lists"
)

// TimeFormat is how a report shows a time.
const TimeFormat = "2006-01-02 15:04"

// Span returns a duration in at most two units. It rounds up, so that no risk looks smaller than it was.
func Span(seconds float64) string {
	rest := int64(math.Ceil(seconds))
	units := []struct {
		name    string
		seconds int64
	}{{"d", 86400}, {"h", 3600}, {"min", 60}, {"s", 1}}
	for i, unit := range units[:len(units)-1] {
		small := units[i+1]
		rounded := (rest + small.seconds - 1) / small.seconds * small.seconds
		switch {
		case rest < unit.seconds:
		case rounded%unit.seconds == 0:
			return fmt.Sprintf("%d %s", rounded/unit.seconds, unit.name)
		default:
			return fmt.Sprintf("%d %s %d %s", rounded/unit.seconds, unit.name, rounded%unit.seconds/small.seconds, small.name)
		}
	}
	return fmt.Sprintf("%d s", rest)
}

// TargetText returns an RPO target in words.
func TargetText(seconds float64) string {
	if seconds == 0 {
		return "no flushed write"
	}
	return Span(seconds)
}

// Verdict is the result of a resource in one word.
type Verdict string

// The verdicts.
const (
	Met           Verdict = "met"
	Missed        Verdict = "missed"
	PartlyUnknown Verdict = "partly unknown" // it was met whenever marsd has recorded, but that was not always
	Unknown       Verdict = "unknown"
)

// Verdict tells whether the target was met during the whole period.
func (r Resource) Verdict() Verdict {
	switch {
	case r.Outside > 0:
		return Missed
	case r.Within == 0:
		return Unknown
	case r.Unknown > 0:
		return PartlyUnknown
	}
	return Met
}

// Columns are the headings of Resource.Cells.
var Columns = []string{"RPO target", "Worst", "99th pct", "In target", "Unknown", "No standby", "Failovers"}

// Cells returns the main figures for a row of a table.
func (r Resource) Cells() []string {
	target := TargetText(r.Target)
	if r.Target == 0 {
		target = "0 (sync)"
	}
	return []string{target, r.worstText(), r.p99Text(), r.withinText(), spanOrNone(r.Unknown), r.noStandbyText(),
		fmt.Sprint(len(r.Failovers))}
}

func (r Resource) isRecorded() bool { return r.Within+r.Outside > 0 }

func spanOrNone(seconds float64) string {
	if seconds == 0 {
		return "none"
	}
	return Span(seconds)
}

func (r Resource) riskText(seconds *float64) string {
	switch {
	case seconds != nil:
		return Span(*seconds)
	case r.NoCopy > 0:
		return "no copy"
	}
	return "unknown"
}

// worstText does not hide the time without a copy, in which all data was at risk.
func (r Resource) worstText() string {
	if r.NoCopy > 0 && r.Worst != nil {
		return "no copy; else " + Span(*r.Worst)
	}
	return r.riskText(r.Worst)
}

func (r Resource) p99Text() string { return r.riskText(r.P99) }

func (r Resource) noStandbyText() string {
	if !r.isRecorded() {
		return "unknown"
	}
	return spanOrNone(r.NoStandby)
}

// withinText rounds down, so that only a period without a fault has 100 %.
func (r Resource) withinText() string {
	const tolerance = 1e-6 // of floating-point numbers
	return fmt.Sprintf("%.2f %%", math.Floor(1e4*r.WithinRatio+tolerance)/100)
}

// Line is one statement about a resource.
type Line struct {
	Label, Text string
	Bad         bool // it needs attention
}

// Lines returns all that the report knows of a resource in words, apart from its failovers.
func (r Resource) Lines() []Line {
	target := TargetText(r.Target)
	if len(r.OtherTargets) > 0 {
		target += "; earlier " + strings.Join(lists.Map(r.OtherTargets, TargetText), ", ") + ", and each counts for its time"
	}
	lines := appendEach([]Line{{Label: "RPO target", Text: target}}, "data at risk", r.riskLines())
	lines = append(lines,
		Line{"in target", r.shareSentence(), r.Outside > 0},
		Line{Label: "unknown", Text: spanOrNone(r.Unknown)},
		Line{"no standby", r.standbySentence(), r.NoStandby > 0},
		testLine("last drill", r.Drill),
		Line{"last verify", r.Verify.Text + ": " + r.Verify.Detail, r.Verify.State == status.FactRisk},
		testLine("archive check", r.ArchiveCheck),
	)
	lines = appendEach(lines, "retention", lists.Map(r.Timelines, func(t status.TimelineReport) Line {
		return withProblem(t.String(), t.Problem)
	}))
	return appendEach(lines, "archive", lists.Map(r.Archives, func(a status.ArchiveReport) Line {
		return withProblem(strings.TrimPrefix(a.String(), "archive: "), a.Problem)
	}))
}

func withProblem(text, problem string) Line {
	if problem != "" {
		text += "; " + problem
	}
	return Line{Text: text, Bad: problem != ""}
}

// appendEach appends lines with one label, or a line that says that there are none.
func appendEach(lines []Line, label string, more []Line) []Line {
	if len(more) == 0 {
		more = []Line{{Text: "none"}}
	}
	more[0].Label = label
	return append(lines, more...)
}

func (r Resource) riskLines() []Line {
	switch {
	case r.Worst == nil && r.NoCopy > 0:
		return []Line{{Text: "no other member had a usable copy", Bad: true}}
	case r.Worst == nil:
		return []Line{{Text: "unknown: no primary has stored figures for this period; it does so about every 15 minutes"}}
	}
	worst := Span(*r.Worst)
	if *r.Worst > 0 {
		worst += ", shortly before " + r.WorstBefore.Format(time.DateTime)
	}
	percentile := Line{Text: "99th percentile: " + r.p99Text()}
	if r.NoCopy == 0 {
		return []Line{{Text: "worst: " + worst}, percentile}
	}
	noCopy := "worst: no copy for " + Span(r.NoCopy) + ", as in a sync or a split brain"
	return []Line{{Text: noCopy, Bad: true}, {Text: "else at most " + worst}, percentile}
}

func (r Resource) standbySentence() string {
	if r.NoCopy > 0 {
		return r.noStandbyText() + "; no other usable copy for " + Span(r.NoCopy)
	}
	return r.noStandbyText()
}

func (r Resource) shareSentence() string {
	text := r.withinText() + " of the time"
	if r.Outside > 0 {
		text += "; missed for " + Span(r.Outside)
	}
	return text
}

func testLine(label string, t *Test) Line {
	if t == nil {
		return Line{Label: label, Text: "none recorded"}
	}
	result := "passed"
	if !t.Passed {
		result = "failed"
	}
	text := fmt.Sprintf("%s on %s at %s, in %s", result, t.Host, t.Time.Format(TimeFormat), Span(t.Seconds))
	if t.ReadData != nil && !*t.ReadData {
		text += ", without reading the data"
	}
	return Line{label, text, !t.Passed}
}

// PeriodText returns the time that the figures cover.
func (r Resource) PeriodText() string {
	return r.From.Format(TimeFormat) + " to " + r.Until.Format(TimeFormat)
}

// Move tells how the primary has changed.
func (f Failover) Move() string {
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
func (f Failover) CauseText() string {
	if f.Cause == "" {
		return "not recorded"
	}
	return strings.TrimSpace(f.From + " " + f.Cause)
}

// LossText tells what was lost.
func (f Failover) LossText() string {
	var parts []string
	switch {
	case f.LossSeconds == nil:
	case *f.LossSeconds == 0:
		parts = append(parts, "no flushed write")
	default:
		parts = append(parts, "at most "+Span(*f.LossSeconds)+" of writes")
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
func (f Failover) RTOText() string {
	if f.RTO == nil {
		return "unknown"
	}
	return Span(*f.RTO)
}

// Notes returns what limits the report as a whole.
func (r *Report) Notes() []string {
	if len(r.Silent) == 0 {
		return nil
	}
	return []string{"the newest figures and failovers of unreachable nodes may be missing: " + strings.Join(r.Silent, ", ")}
}
