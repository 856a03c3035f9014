package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
)

var optHTML = switchOption(option{name: "html", help: "print one HTML page that needs no other file"})

// usualReportSpan is the length of a report without --since and --from.
const usualReportSpan = 30 * 24 * time.Hour

func reportVerbs() []verb {
	return []verb{{
		name: "report", args: "[RES]", suggestFor: "rpo rto sla",
		help: "show how well the RPO was kept, what failovers have cost, and when recovery was last tested",
		about: "The report has the data at risk against the RPO target, each failover and each drill, also of deleted " +
			"resources, and explains its terms at the end. Time for which nothing was recorded is UNKNOWN, and never " +
			"counts as met. With more than 10 resources, only RES or --verbose shows the details. Each full node has " +
			"the figures of 13 months, and marsd need not run.",
		example: "marsadm report --from 2027-01-01 --to 2027-03-31 --html",
		options: uses(optSince.withHelp("how far the report goes back (30d)"), periodEnds, optHTML),
		res:     optRes, readOnly: true, anyResource: true, json: true, check: checkReport, run: reportVerb,
	}, setVerb(setting.RPO, setRPO, verb{
		help: "set the RPO target against which report judges a resource",
		about: "The target changes nothing about replication, and counts from now on. With off it is no flushed write in " +
			"mode sync, else max-loss, else the warning limit of the lag.",
		example: "marsadm set-rpo r0 30s",
	}), setVerb(setting.RTO, setRTO, verb{
		help:    "set the RTO target against which report judges each failover",
		about:   "The target does not change when or how a failover happens. It also counts for earlier failovers.",
		example: "marsadm set-rto r0 5min",
	})}
}

func setRPO(_ context.Context, j *job, seconds int64) error {
	return j.Apply([]change.Op{change.Set(schema.RPO.Of(j.Res).To(seconds))})
}

func setRTO(_ context.Context, j *job, seconds int64) error {
	return j.Apply([]change.Op{change.Set(schema.RTO.Of(j.Res).To(seconds))})
}

// reportDocument is `report --json`.
type reportDocument struct {
	jsonHead
	*RPOReport
}

func checkReport(s *session, _ []string) error {
	if s.opt.json && optHTML.of(s) {
		return refusal.Usage("report: give either --json or --html")
	}
	return nil
}

// reportPeriod returns the period that the user has asked for, with both limits.
func reportPeriod(s *session, now time.Time) (period, error) {
	p, err := askedPeriod(s, now)
	if p.To.IsZero() || p.To.After(now) {
		p.To = now
	}
	if p.From.IsZero() {
		p.From = p.To.Add(-usualReportSpan)
	}
	return p, err
}

// reportedResources returns the present resources among names, or all of them without names. It refuses a name that
// neither the cluster nor the event log knows.
func (s *session) reportedResources(ctx context.Context, names []string, events []eventlog.Event) ([]string, error) {
	present, err := s.summaryResources(ctx, "all")
	if err != nil || len(names) == 0 {
		return present, err
	}
	return lists.Filter(present, func(name string) bool { return slices.Contains(names, name) }), s.checkEventResources(ctx, names, events)
}

func reportVerb(ctx context.Context, s *session, args []string) error {
	now := s.env.Now()
	asked, err := reportPeriod(s, now)
	if err != nil {
		return err
	}
	events, err := s.EventLog().Read(eventlog.Filter{Kinds: rpoEventKinds})
	if err != nil {
		return err
	}
	names := listOf(args)
	if slices.Contains(names, "all") {
		names = nil
	}
	present, err := s.reportedResources(ctx, names, events)
	if err != nil {
		return err
	}
	r := newRPOReport(rpoSource{
		Node: s.Node, Period: asked, Now: now, Summary: s.context("").Summary(present), Events: events,
		Context: func(resource string) *status.Context { return &s.context(resource).Context },
		Covers:  func(resource string) bool { return len(names) == 0 || slices.Contains(names, resource) },
	})
	switch {
	case s.opt.json:
		return s.printJSON(s.out.write, reportDocument{s.jsonHead(), r})
	case optHTML.of(s):
		html, err := r.HTML()
		s.out.write(html)
		return err
	}
	p := s.newPage(s.opt.verbose > 0 || len(names) > 0 || len(r.Resources) <= fewReports)
	p.report(r)
	s.out.writeColoured(p.b.String())
	return nil
}

// fewReports is the number of resources up to which a report has their details unasked.
const fewReports = 10

var verdictColours = map[rpoVerdict]string{
	met: green, missed: red, partlyUnknown: yellow, unknown: yellow, unprotected: yellow,
}

// report shows a table of all resources, and then their details.
func (p *page) report(r *RPOReport) {
	fmt.Fprintf(&p.b, "Recovery report, %s to %s\n", r.Since.Format(rpoTimeFormat), r.Until.Format(rpoTimeFormat+" MST"))
	for _, note := range r.Notes() {
		p.note(note)
	}
	if len(r.Resources) == 0 {
		p.b.WriteString("No resource has existed in this period.\n")
		return
	}
	if len(r.Resources) > 1 {
		p.b.WriteString("\n")
		p.reportTable(r)
	}
	if !p.all {
		p.b.WriteString("\nRES or --verbose adds failovers, drills, scrubs, recovery windows and the terms.\n")
		return
	}
	for _, res := range r.Resources {
		p.reportDetails(res)
	}
	fmt.Fprintf(&p.b, "\n%s\n", p.paint(bold, "Terms"))
	p.reportLines(rpoTerms)
}

func (p *page) reportTable(r *RPOReport) {
	columns := r.Columns()
	headings := lists.Map(columns, func(c rpoColumn) string { return ">" + strings.ToUpper(c.Heading) })
	t := table{page: p, head: append([]string{"RESOURCE"}, headings...)}
	for _, res := range r.Resources {
		cells := lists.Map(columns, func(c rpoColumn) cell { return cell{c.Cell(res), ""} })
		t.add(append([]cell{{res.Title(), verdictColours[res.Verdict()]}}, cells...)...)
	}
	t.write()
}

func (p *page) reportDetails(r RPOResource) {
	verdict := p.paint(verdictColours[r.Verdict()], r.VerdictText())
	fmt.Fprintf(&p.b, "\n%s: %s, %s\n", p.paint(bold, printable(r.Title())), verdict, r.PeriodText())
	lines := r.Lines()
	for _, f := range r.Failovers {
		move := fmt.Sprintf("%s, %s", f.Time.Format(rpoTimeFormat), f.Move())
		lines = append(lines,
			rpoLine{Label: "failover", Text: move},
			rpoLine{Text: "cause: " + f.CauseText()},
			rpoLine{Text: "lost: " + f.LossText()},
			rpoLine{Text: "RTO: " + f.RTOText(), Bad: f.MissesRTO()},
		)
	}
	if len(r.Failovers) == 0 {
		lines = append(lines, rpoLine{Label: "failovers", Text: "none recorded"})
	}
	for _, d := range r.Drills {
		lines = append(lines,
			rpoLine{"drill", d.Time.Format(rpoTimeFormat) + ", " + d.ResultText(), d.HasFailed()},
			rpoLine{Text: "tested: " + d.TestedText()},
		)
	}
	p.reportLines(lines)
}

func (p *page) reportLines(lines []rpoLine) {
	for _, l := range lines {
		label := fmt.Sprintf("  %-15s", l.Label)
		text := wording.Wrap(label, printable(l.Text), strings.Repeat(" ", len(label)), p.columns())
		if l.Bad {
			text = label + p.paint(yellow, strings.TrimSuffix(text[len(label):], "\n")) + "\n"
		}
		p.b.WriteString(text)
	}
}
