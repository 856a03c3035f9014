package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/history"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/timeline"
)

func timelineVerb() verb {
	return verb{
		name: "timeline", args: "RES",
		help: "show the recovery window, the write rate and the named restore points",
		about: "A host with a retention shows the ranges and gaps of its recovery window, and the write rate. Other " +
			"hosts name the member that has them. You can pass each time and position in the output to snapshot --at " +
			"and to rewind --to.",
		example: "marsadm timeline r0",
		res:     oneRes, single: true, readOnly: true, anyResource: true, json: true, each: showTimeline,
	}
}

// timelineDocument is `timeline --json`. Ranges and Rate are those of this node.
type timelineDocument struct {
	jsonHead
	Resource string                  `json:"resource"`
	Members  []status.TimelineReport `json:"members"`
	Ranges   []rangeReport           `json:"ranges"`
	Rate     []rateReport            `json:"rate"`
	Marks    []restorePointReport    `json:"marks"`
	Archives []status.ArchiveReport  `json:"archives,omitempty"`
}

type rangeReport struct {
	From    placeReport `json:"from"`
	To      placeReport `json:"to"`
	Written int64       `json:"written_bytes"`
	Gap     string      `json:"gap"` // the cause of the gap after it; empty if it grows
	// Discarded is the time after which its recovery points belong to a discarded branch.
	Discarded *float64 `json:"discarded_after_seconds,omitempty"`
}

type placeReport struct {
	Position string  `json:"position"`
	Time     float64 `json:"time_seconds"`
}

type rateReport struct {
	From    float64 `json:"from_seconds"`
	To      float64 `json:"to_seconds"`
	Written int64   `json:"written_bytes"`
	Kept    bool    `json:"kept"`
}

type restorePointReport struct {
	Name string `json:"name"`
	placeReport
	Kept bool `json:"kept"` // this node can open it
}

// rateBuckets is the number of columns of the write rate.
const rateBuckets = 60

func showTimeline(ctx context.Context, j *job) error {
	line, err := ops.ReadTimeline(j.Session)
	if err != nil {
		return err
	}
	line = history.CurrentBranch(ctx, line, j.Tree.Snapshot(), j.Res, j.Node)
	members, restorePoints := j.Status().Timelines(status.Members(j.Tree, string(j.Res))...), status.RestorePoints(j.Tree, j.Res, line)
	buckets := line.Buckets(rateBuckets, j.env.Now())
	if j.opt.json {
		return j.printJSON(j.out.write, j.timelineDocument(line, members, restorePoints, buckets))
	}
	p := j.newPage(true)
	for _, m := range members {
		p.b.WriteString(printable(fmt.Sprintf("%s %v", j.Res, m)) + "\n  retention: " + m.Wanted() + "\n")
		if m.Problem != "" {
			p.b.WriteString(wording.Wrap("  ", printable("shorter than the retention: "+m.Problem), "  ", p.columns()))
		}
	}
	for _, a := range j.archives() {
		p.b.WriteString(wording.Wrap("", printable(a.String()), "  ", p.columns()))
	}
	switch {
	case len(line.Points) > 0:
		j.rangeTable(p, line.Ranges())
		j.completeness(p, line)
		j.rateChart(p, buckets)
	case len(members) == 0:
		fmt.Fprintf(&p.b, "no member keeps a recovery window for %s: marsadm set-retention %s 24h\n", j.Res, j.Res)
	case line.Policy.Keep == 0:
		fmt.Fprintf(&p.b, "%s keeps no recovery window: run marsadm timeline %s on %s\n", j.Node, j.Res, printable(members[0].Host))
	}
	j.restorePointTable(p, restorePoints, line)
	j.out.writeColoured(p.b.String())
	return nil
}

func (j *job) archives() []status.ArchiveReport {
	return j.Status().Archives(status.Members(j.Tree, string(j.Res))...)
}

// The states of a named restore point on this node.
var (
	restorePointKept    = cell{"kept", green}
	restorePointExpires = cell{"expires", yellow} // it can be opened only within the retention
	restorePointMissing = cell{"no", ""}
)

// restorePointState returns the state of a named restore point. A new one counts as kept, because marsd pins it before
// anything expires, unless marsd has already failed to pin one.
func (j *job) restorePointState(line timeline.Timeline, m timeline.RestorePoint) cell {
	if m.Point != 0 {
		return restorePointKept
	}
	if _, reachable := line.Cut(m.At); !reachable {
		return restorePointMissing
	}
	if schema.Retained.Of(j.Res, j.Node).Get(j.Tree).Unkept.Count > 0 {
		return restorePointExpires
	}
	return restorePointKept
}

func (j *job) timelineDocument(
	line timeline.Timeline, members []status.TimelineReport, restorePoints []timeline.RestorePoint, buckets []timeline.Bucket,
) timelineDocument {
	d := timelineDocument{j.jsonHead(), string(j.Res), append([]status.TimelineReport{}, members...), []rangeReport{},
		[]rateReport{}, []restorePointReport{}, j.archives()}
	for _, r := range line.Ranges() {
		one := rangeReport{From: placeJSON(r.From), To: placeJSON(r.To), Written: r.Written, Gap: string(r.Hole)}
		if !r.Discarded.IsZero() {
			one.Discarded = new(unixSeconds(r.Discarded))
		}
		d.Ranges = append(d.Ranges, one)
	}
	for _, b := range buckets {
		d.Rate = append(d.Rate, rateReport{unixSeconds(b.From), unixSeconds(b.To), b.Written, b.Kept})
	}
	for _, m := range restorePoints {
		d.Marks = append(d.Marks, restorePointReport{m.Name, placeJSON(m.Place), j.restorePointState(line, m) == restorePointKept})
	}
	return d
}

// rangeTable writes the ends of each range, and the gaps.
func (j *job) rangeTable(p *page, ranges []timeline.Range) {
	t := table{page: p, head: []string{"HERE", "TIME", "POSITION"}}
	add := func(what string, at timeline.Place) {
		t.add(cell{what, ""}, cell{timeline.TimeText(j.local(at.Time)), ""}, cell{at.At.String(), ""})
	}
	for _, r := range ranges {
		if r.Hole == timeline.HoleDaily {
			add("daily", r.From)
			continue
		}
		add("from", r.From)
		if !r.Discarded.IsZero() {
			t.add(cell{"fork", yellow}, cell{timeline.TimeText(j.local(r.Discarded)), yellow}, cell{"then a discarded branch", yellow})
		}
		add("to", r.To)
		if r.Hole != "" {
			t.add(cell{"gap", yellow}, cell{r.Hole.String(), yellow}, cell{"", ""})
		}
	}
	p.b.WriteString("\n")
	t.write()
}

// completeness says up to when this node has every write, unless it follows a reachable primary.
func (j *job) completeness(p *page, line timeline.Timeline) {
	c := j.Status()
	primary := c.Designated()
	if !line.Growing() || primary == j.Node {
		return
	}
	if primary != "" && !c.Silent(primary) {
		return
	}
	until := timeline.Later(line.LastWrite(), history.CompleteUntil(j.Tree.Snapshot(), j.Res, j.Node))
	if until.IsZero() {
		fmt.Fprintf(&p.b, "no primary answers: %s cannot tell up to when it has every write\n", j.Node)
		return
	}
	fmt.Fprintf(&p.b, "no primary answers: %s has every write up to %s\n", j.Node, timeline.TimeText(j.local(until)))
}

// rateChart writes one character for each bucket: its height shows the amount, and a blank shows a gap.
func (j *job) rateChart(p *page, buckets []timeline.Bucket) {
	var most int64
	for _, b := range buckets {
		most = max(most, b.Written)
	}
	if most == 0 {
		return
	}
	heights := []rune("▁▂▃▄▅▆▇█")
	var bars strings.Builder
	for _, b := range buckets {
		switch {
		case b.Written > 0:
			bars.WriteRune(heights[(b.Written*int64(len(heights))-1)/most])
		case b.Kept:
			bars.WriteRune('.')
		default:
			bars.WriteRune(' ')
		}
	}
	first := buckets[0]
	from := j.local(first.From).Format(time.DateTime)
	fmt.Fprintf(&p.b, "\nwrites, up to %s/s:\n%s\n%s%*s\n",
		size(int64(float64(most)/first.To.Sub(first.From).Seconds())), &bars, from, len(buckets)-len(from), "now")
}

func (j *job) restorePointTable(p *page, restorePoints []timeline.RestorePoint, line timeline.Timeline) {
	if len(restorePoints) == 0 {
		return
	}
	t := table{page: p, head: []string{"MARK", "TIME", "POSITION", "HERE"}}
	for _, m := range restorePoints {
		t.add(cell{m.Name, ""}, cell{timeline.TimeText(j.local(m.Time)), ""}, cell{m.At.String(), ""}, j.restorePointState(line, m))
	}
	p.b.WriteString("\n")
	t.write()
}

func placeJSON(p timeline.Place) placeReport { return placeReport{p.At.String(), unixSeconds(p.Time)} }
