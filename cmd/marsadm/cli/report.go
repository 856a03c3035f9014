package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"mars/cluster/model/refusal"
	"mars/internal/format/wording"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
)

var optHTML = switchOption(option{name: "html", help: "print one HTML page that needs no other file"})

// reportSpan returns how far the report goes back.
func reportSpan(s *session) time.Duration { return cmp.Or(optSince.of(s), 30*24*time.Hour) }

func reportVerbs() []verb {
	return []verb{{
		name: "report", args: "[RES]", suggestFor: "rpo rto sla",
		help: "show how well the RPO was kept, what failovers have cost, and when recovery was last tested",
		about: "The RPO target is no flushed write in mode sync, else max-loss, else the warning limit of the lag. " +
			"WORST and 99TH PCT are the data at risk. IN TARGET is the share of the time in which the target was met. " +
			"Time for which nothing was recorded is UNKNOWN, and never counts as met. With more than 10 resources, " +
			"only RES or --verbose shows the details. Each full node has the figures, and marsd need not run.",
		example: "marsadm report --since 90d --html",
		options: uses(optSince.withHelp("how far the report goes back (30d)"), optHTML),
		res:     optRes, readOnly: true, anyResource: true, json: true, check: checkReport, run: reportVerb,
	}}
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

func reportVerb(ctx context.Context, s *session, args []string) error {
	word := cmp.Or(strings.Join(args, ""), "all")
	list, err := s.summaryResources(ctx, word)
	if err != nil {
		return err
	}
	events, err := eventlog.At(s.env.FS, s.Tree.Root(), s.Node).Read(eventlog.Filter{Kinds: rpoEventKinds})
	if err != nil {
		return err
	}
	now := s.env.Now()
	r := newRPOReport(rpoSource{
		Node: s.Node, Since: now.Add(-reportSpan(s)), Now: now, Summary: s.context("").Summary(list), Events: events,
		Target: func(resource string) float64 { return s.context(resource).DataAtRisk().Target },
	})
	switch {
	case s.opt.json:
		return s.printJSON(s.out.write, reportDocument{s.jsonHead(), r})
	case optHTML.of(s):
		html, err := r.HTML()
		s.out.write(html)
		return err
	}
	p := s.newPage(s.opt.verbose > 0 || word != "all" || len(r.Resources) <= fewReports)
	p.report(r)
	s.out.writeColoured(p.b.String())
	return nil
}

// fewReports is the number of resources up to which a report has their details unasked.
const fewReports = 10

var verdictColours = map[rpoVerdict]string{
	met: green, missed: red, partlyUnknown: yellow, unknown: yellow,
}

// report shows a table of all resources, and then their details.
func (p *page) report(r *RPOReport) {
	fmt.Fprintf(&p.b, "Recovery report, %s to %s\n", r.Since.Format(rpoTimeFormat), r.Time.Format(rpoTimeFormat+" MST"))
	for _, note := range r.Notes() {
		p.note(note)
	}
	if len(r.Resources) == 0 {
		p.b.WriteString("The cluster has no resources.\n")
		return
	}
	if len(r.Resources) > 1 {
		p.b.WriteString("\n")
		p.reportTable(r.Resources)
	}
	if !p.all {
		p.b.WriteString("\nRES or --verbose adds failovers, drills, scrubs and recovery windows.\n")
		return
	}
	for _, res := range r.Resources {
		p.reportDetails(res)
	}
}

func (p *page) reportTable(list []RPOResource) {
	headings := lists.Map(rpoColumns, func(h string) string { return ">" + strings.ToUpper(h) })
	t := table{page: p, head: append([]string{"RESOURCE"}, headings...)}
	for _, r := range list {
		cells := lists.Map(r.Cells(), func(text string) cell { return cell{text, ""} })
		t.add(append([]cell{{r.Resource, verdictColours[r.Verdict()]}}, cells...)...)
	}
	t.write()
}

func (p *page) reportDetails(r RPOResource) {
	verdict := p.paint(verdictColours[r.Verdict()], "RPO "+string(r.Verdict()))
	fmt.Fprintf(&p.b, "\n%s: %s, %s\n", p.paint(bold, printable(r.Resource)), verdict, r.PeriodText())
	lines := r.Lines()
	for _, f := range r.Failovers {
		move := fmt.Sprintf("%s, %s", f.Time.Format(rpoTimeFormat), f.Move())
		lines = append(lines,
			rpoLine{Label: "failover", Text: move},
			rpoLine{Text: "cause: " + f.CauseText()},
			rpoLine{Text: "lost: " + f.LossText()},
			rpoLine{Text: "RTO: " + f.RTOText()},
		)
	}
	if len(r.Failovers) == 0 {
		lines = append(lines, rpoLine{Label: "failovers", Text: "none recorded"})
	}
	for _, l := range lines {
		label := fmt.Sprintf("  %-15s", l.Label)
		text := wording.Wrap(label, printable(l.Text), strings.Repeat(" ", len(label)), p.columns())
		if l.Bad {
			text = label + p.paint(yellow, strings.TrimSuffix(text[len(label):], "\n")) + "\n"
		}
		p.b.WriteString(text)
	}
}
