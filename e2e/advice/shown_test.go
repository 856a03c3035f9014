//go:build e2e

package advice

import (
	"encoding/json"
	"html"
	"regexp"
	"slices"
	"strings"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/alerttest"
)

// scrapeMetrics returns the metrics of a node, without those that depend on the free space of this machine.
func scrapeMetrics(n *rig.Node) string {
	code, text, err := n.Web("/metrics")
	if err != nil || code != 200 {
		return ""
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		if n.HasOwnSpace() || !strings.Contains(line, `condition="space-`) {
			b.WriteString(line)
		}
	}
	return b.String()
}

// problemMetric matches conditions that are problems.
var problemMetric = regexp.MustCompile(`(?m)^mars_condition\{condition="([^"]*)",resource="([^"]*)"\} ([1-3])$`)

// alertsOf returns the metrics with the alerts that their conditions must raise.
func alertsOf(n *rig.Node, name, scrape string) alerttest.Case {
	c := alerttest.Case{Name: name + " on " + n.Name, Scrape: scrape}
	for _, m := range problemMetric.FindAllStringSubmatch(scrape, -1) {
		if a, ok := alerttest.For(n.Name, m[2], m[1], int(m[3][0]-'0')); ok {
			c.Want = append(c.Want, a)
		}
	}
	return c
}

// alike removes differences between two outputs or screens from a text: tags, numbers and line breaks.
func alike(text string) string {
	text = html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(text, ""))
	return strings.Join(strings.Fields(regexp.MustCompile(`[0-9][0-9:.]*`).ReplaceAllString(text, "N")), " ")
}

// pageProblems returns the section with the current problems on the page.
func pageProblems(n *rig.Node) string {
	_, page, _ := n.Web("/")
	_, part, _ := strings.Cut(page, `<section id="problems">`)
	part, _, _ = strings.Cut(part, "</section>")
	return alike(part)
}

// statusProblem is a problem in `marsadm status --json`.
type statusProblem struct{ Condition, Text string }

func statusProblems(n *rig.Node) []statusProblem {
	n.T.Helper()
	var doc struct{ Problems []statusProblem }
	out, errs, _ := n.Try("status", "--json")
	if err := json.Unmarshal([]byte(out), &doc); err != nil {
		n.T.Fatalf("status on %s: %v, %s%s", n.Name, err, out, errs)
	}
	return slices.DeleteFunc(doc.Problems, func(p statusProblem) bool { return !n.HasOwnSpace() && strings.HasPrefix(p.Condition, "space-") })
}

// showsProblem waits until the metrics, marsadm status, its JSON and the page show one of the conditions. It returns
// the metrics and the text on the page.
func showsProblem(n *rig.Node, conditions ...string) (scrape, text string) {
	n.T.Helper()
	missing := ""
	defer func() {
		if n.T.Failed() {
			n.T.Logf("%s must appear in %s", conditions, missing)
		}
	}()
	n.WaitFor("all screens show "+strings.Join(conditions, " or "), func() bool {
		scrape = scrapeMetrics(n)
		if !slices.ContainsFunc(problemMetric.FindAllStringSubmatch(scrape, -1), func(m []string) bool { return slices.Contains(conditions, m[1]) }) {
			missing = "metrics"
			return false
		}
		list := statusProblems(n)
		i := slices.IndexFunc(list, func(p statusProblem) bool { return slices.Contains(conditions, p.Condition) })
		if i < 0 {
			missing = "status --json"
			return false
		}
		text = alike(list[i].Text)
		if out, _, _ := n.Try("status", "--verbose"); !strings.Contains(alike(out), text) {
			missing = "status: " + text + "\n" + alike(out)
			return false
		}
		page := pageProblems(n)
		missing = "page: " + text + "\n" + page
		return strings.Contains(page, text)
	})
	return scrape, text
}

// showsNoProblem waits until metrics, status and page show no problem. text must have disappeared from the page.
func showsNoProblem(n *rig.Node, text string) (scrape string) {
	n.T.Helper()
	n.WaitFor("no screen shows a problem", func() bool {
		scrape = scrapeMetrics(n)
		return scrape != "" && !problemMetric.MatchString(scrape) && len(statusProblems(n)) == 0 && (text == "" || !strings.Contains(pageProblems(n), text))
	})
	return scrape
}
