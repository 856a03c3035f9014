package web

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"

	"mars/cluster"
	"mars/cluster/status"
	"mars/internal/testkit/alerttest"
	"mars/internal/testkit/testutil"
	"mars/internal/testkit/treetext"
	"mars/symlinktree"
)

// noCounts has the counters of a marsd that has just started.
type noCounts struct{}

func (noCounts) Load(symlinktree.Resource) (l cluster.Load, ok bool) { return l, false }
func (noCounts) ClockOffsets() map[string]time.Duration              { return nil }
func (noCounts) CacheUsage() cluster.CacheUsage                      { return cluster.CacheUsage{} }

// cases has the trees with which the output of marsadm is tested.
const cases = "../../marsadm/cli/testdata/"

// overviewOf returns what marsd reports about a tree that a text has filled.
func overviewOf(tree *symlinktree.Tree) *status.Overview {
	c := cluster.StatusContext(tree, tree.Node())
	c.Real, c.FreeSpace, c.LinkAge, c.LogAge = treetext.Now, nil, nil, nil
	return c.Overview(status.MonitoredOn(c.Tree, c.Node))
}

// alertCase feeds the metrics of a report to the alert rules. Each problem that needs an operator must raise an alert
// that names it, and there must be no others.
func alertCase(t *testing.T, name string, o *status.Overview) alerttest.Case {
	t.Helper()
	families, err := metrics(o, noCounts{}).Gather()
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, f := range families {
		_, err := expfmt.MetricFamilyToText(&b, f)
		if err != nil {
			t.Fatal(err)
		}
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
		if r.Kind == "member" || len(r.Openings) > 0 {
			add(r.Resource, r.Findings)
		}
	}
	return c
}

// TestAlerts: each condition that needs an operator raises an alert, with the trees of testdata/why and for the whole
// table of conditions. Healthy pairs raise none. The short tier takes the first ten trees.
func TestAlerts(t *testing.T) {
	var tests []alerttest.Case
	files, err := filepath.Glob(cases + "why/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	if testutil.Short() {
		files = files[:10]
	}
	for _, file := range append(files, cases+"base/pair.txt", cases+"base/three.txt") {
		_, parts := treetext.ReadParts(t, file)
		node, name := "hosta", strings.TrimSuffix(strings.TrimPrefix(file, cases), ".txt")
		if len(parts) > 0 && strings.HasPrefix(parts[0].Head, "node ") {
			node = strings.TrimPrefix(parts[0].Head, "node ")
		}
		place := treetext.Place{Root: testutil.MemoryDir(t), Dir: t.TempDir()}
		tree, err := symlinktree.Open(place.Root, symlinktree.Options{Node: node, Passive: true,
			Clock: symlinktree.NewClock(func() time.Time { return treetext.Now })})
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(name, "base/") {
			place.Put(t, tree, parts[0].Body)
			test := alertCase(t, name, overviewOf(tree))
			if len(test.Want) > 0 {
				t.Errorf("%s is healthy, but raises %v", name, test.Want)
			}
			tests = append(tests, test)
			continue
		}
		for i, p := range parts {
			word, args, _ := strings.Cut(p.Head, " ")
			switch {
			case word == "use":
				_, more := treetext.ReadParts(t, cases+"base/"+args+".txt")
				place.Put(t, tree, more[0].Body)
			case word == "put":
				place.Put(t, tree, p.Body)
			case word == "run" && !strings.HasPrefix(parts[max(0, i-1)].Head, "run"):
				tests = append(tests, alertCase(t, fmt.Sprintf("%s %d", name, i), overviewOf(tree)))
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
	alerttest.Check(t, "../../..", tests...)
}
