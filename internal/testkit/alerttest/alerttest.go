// Package alerttest checks which alerts the Prometheus rules of packaging raise for the metrics of a node.
package alerttest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// Alert is a firing alert.
type Alert struct {
	Name, Severity            string
	Node, Resource, Condition string
}

// For returns the alert that the rules must raise for a condition of the given severity (1 warning, 2 critical). ok is
// false if the condition needs no operator.
func For(node, resource, condition string, severity int) (a Alert, ok bool) {
	a = Alert{Name: "MarsWarning", Severity: "warning", Node: node, Resource: resource, Condition: condition}
	switch {
	case severity < 1, condition == "sync-running", condition == "sync-queued", condition == "volume-copying":
		return a, false
	case condition == "not-consistent", condition == "replay-refetch":
		a.Name = "MarsUnfinished"
	case condition == "verify-overdue":
		a.Name = "MarsNotVerified"
	case condition == "archive-behind":
		a.Name = "MarsArchiveBehind"
	case severity > 1 && (strings.HasPrefix(condition, "primary-silent") ||
		slices.Contains([]string{"primary-unheard", "fetch-paused-silent", "no-living-copy"}, condition)):
		a.Name, a.Severity = "MarsNotServed", "critical"
	case severity > 1:
		a.Name, a.Severity = "MarsCritical", "critical"
	}
	return a, true
}

// Case is a scrape that stays the same for an hour, and all alerts that fire then.
type Case struct {
	Name, Scrape string
	Want         []Alert
}

// Check runs "promtool test rules" with the alert rules of packaging. root is the root directory of the repository.
func Check(t testing.TB, root string, cases ...Case) {
	t.Helper()
	const most = 100 // promtool limits the samples of a query
	for part := range slices.Chunk(cases, most) {
		checkTogether(t, root, part)
	}
}

// checkTogether is Check with one run of promtool.
func checkTogether(t testing.TB, root string, cases []Case) {
	t.Helper()
	series, want := []dict{}, []dict{} // all cases are instances in one test, because promtool creates a database for each test
	for _, c := range cases {
		for line := range strings.Lines(c.Scrape) {
			name, rest, _ := strings.Cut(line, "{")
			if name != "mars_condition" && name != "mars_node_info" { // the rules use no other metrics of a reachable node
				continue
			}
			labels, value, _ := strings.CutLast(rest, "} ")
			series = append(series, dict{"series": fmt.Sprintf("%s{job=%q,instance=%q,%s}", name, "mars", c.Name, labels),
				"values": strings.TrimSpace(value) + "x12"})
		}
		for _, a := range c.Want {
			labels := fmt.Sprintf("ALERTS{alertstate=%q,job=%q,instance=%q,alertname=%q,severity=%q,node=%q",
				"firing", "mars", c.Name, a.Name, a.Severity, a.Node)
			for name, value := range map[string]string{"resource": a.Resource, "condition": a.Condition} {
				if value != "" {
					labels += fmt.Sprintf(",%s=%q", name, value)
				}
			}
			want = append(want, dict{"labels": labels + "}", "value": 1})
		}
	}
	test := dict{"interval": "5m", "input_series": series,
		"promql_expr_test": []dict{{"expr": `ALERTS{alertstate="firing"}`, "eval_time": "1h", "exp_samples": want}}}
	run(t, root, "5m", test)
}

type dict = map[string]any

// run lets promtool evaluate the rules at an interval for one test.
func run(t testing.TB, root, interval string, test dict) {
	t.Helper()
	promtool := testutil.Program(t, "promtool")
	rules, err := filepath.Abs(filepath.Join(root, "packaging/prometheus/mars_alerts.yml"))
	if err != nil {
		t.Fatal(err)
	}
	// JSON is also valid YAML
	doc, err := json.Marshal(dict{"rule_files": []string{rules}, "evaluation_interval": interval, "tests": []dict{test}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "alerts.yml")
	if err := os.WriteFile(file, doc, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"check", "rules", rules}, {"test", "rules", file}} {
		if out, err := exec.Command(promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}
