package adm

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"

	"mars/cluster"
	"mars/cluster/status"
	"mars/cmd/internal/web"
	"mars/internal/testkit/alerttest"
	"mars/symlinktree"
)

// noCounts has the counters of a marsd that has just started.
type noCounts struct{}

func (noCounts) Load(symlinktree.Resource) (l cluster.Load, ok bool) { return l, false }
func (noCounts) ClockOffsets() map[string]time.Duration              { return nil }

// overview returns what the marsd of a host reports.
func (r *rig) overview(host string) *status.Overview {
	s := r.session("", host, io.Discard, io.Discard)
	c := &s.context("").Context
	return c.Overview(status.ResourcesOf(c.Tree, host))
}

// alertCase feeds the metrics of a report to the alert rules. Each problem that needs an operator must raise an alert
// that names it, and there must be no others.
func alertCase(t *testing.T, name string, o *status.Overview) alerttest.Case {
	t.Helper()
	families, err := web.Metrics(o, noCounts{}).Gather()
	must(t, err)
	var b strings.Builder
	for _, f := range families {
		_, err := expfmt.MetricFamilyToText(&b, f)
		must(t, err)
	}
	c := alerttest.Case{Name: name, Scrape: b.String()}
	add := func(res string, list []status.Finding) {
		worst := make(map[string]status.Severity)
		for _, f := range list {
			worst[f.Name] = max(worst[f.Name], f.Severity)
		}
		for condition, severity := range worst {
			if a, ok := alerttest.For(o.Node.Host, res, condition, int(severity)); ok {
				c.Want = append(c.Want, a)
			}
		}
	}
	add("", o.Findings)
	for _, r := range o.Resources {
		if r.Kind == "member" {
			add(r.Resource, r.Findings)
		}
	}
	return c
}

// TestAlerts: each condition that needs an operator raises an alert, with the trees of testdata/why and for the whole
// table of conditions. Healthy pairs raise none.
func TestAlerts(t *testing.T) {
	var tests []alerttest.Case
	files, err := filepath.Glob("testdata/why/*.txt")
	must(t, err)
	for _, file := range append(files, "testdata/base/pair.txt", "testdata/base/three.txt") {
		_, parts := readParts(t, file)
		node, name := "hosta", strings.TrimSuffix(strings.TrimPrefix(file, "testdata/"), ".txt")
		if len(parts) > 0 && strings.HasPrefix(parts[0].head, "node ") {
			node = strings.TrimPrefix(parts[0].head, "node ")
		}
		r := newRig(t, node)
		if strings.HasPrefix(name, "base/") {
			r.put(parts[0].body)
			test := alertCase(t, name, r.overview(node))
			if len(test.Want) > 0 {
				t.Errorf("%s is healthy, but raises %v", name, test.Want)
			}
			tests = append(tests, test)
			continue
		}
		for i, p := range parts {
			word, args, _ := strings.Cut(p.head, " ")
			switch {
			case word == "use":
				_, more := readParts(t, "testdata/base/"+args+".txt")
				r.put(more[0].body)
			case word == "put":
				r.put(p.body)
			case word == "run" && !strings.HasPrefix(parts[max(0, i-1)].head, "run"):
				tests = append(tests, alertCase(t, fmt.Sprintf("%s %d", name, i), r.overview(node)))
			}
		}
	}
	table := &status.Overview{Node: &status.NodeReport{Host: "hosta"}, Resources: []status.ResourceOverview{{Report: &status.Report{Resource: "r0", Kind: "member"}}}}
	for _, c := range status.Conditions {
		table.Resources[0].Findings = append(table.Resources[0].Findings, status.Finding{Condition: c})
	}
	tests = append(tests, alertCase(t, "table", table))
	if !slices.ContainsFunc(tests, func(c alerttest.Case) bool { return len(c.Want) > 0 && c.Name != "table" }) {
		t.Error("no tree raises an alert")
	}
	alerttest.Check(t, "../../../..", tests...)
}
