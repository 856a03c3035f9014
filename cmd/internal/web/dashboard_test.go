package web

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// The queries of the Grafana dashboard are valid, and use existing metrics.
func TestDashboard(t *testing.T) {
	data, err := os.ReadFile("../../../packaging/grafana/mars.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(data, &board); err != nil {
		t.Fatal(err)
	}
	golden, err := os.ReadFile("testdata/metrics.txt")
	if err != nil {
		t.Fatal(err)
	}
	known := make(map[string]bool)
	for _, m := range regexp.MustCompile(`(?m)^[a-z_]+`).FindAllString(string(golden), -1) {
		known[m] = true
	}
	rules := []map[string]string{}
	for _, p := range board.Panels {
		for _, q := range p.Targets {
			for _, m := range regexp.MustCompile(`mars_[a-z_]+`).FindAllString(q.Expr, -1) {
				if !known[m] {
					t.Errorf("%s: there is no metric %s", p.Title, m)
				}
			}
			rules = append(rules, map[string]string{"record": "q", "expr": strings.NewReplacer("$__rate_interval", "1m", "$", "").Replace(q.Expr)})
		}
	}
	if len(rules) < 10 {
		t.Fatalf("only %d queries", len(rules))
	}
	doc, err := json.Marshal(map[string]any{"groups": []any{map[string]any{"name": "dashboard", "rules": rules}}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "queries.yml")
	if err := os.WriteFile(file, doc, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(testutil.Program(t, "promtool"), "check", "rules", "--lint=none", file).CombinedOutput(); err != nil {
		t.Errorf("promtool refuses a query: %v: %s", err, out)
	}
}
