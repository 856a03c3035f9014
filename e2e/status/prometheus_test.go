//go:build e2e

package status

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// TestPrometheus: a Prometheus server scrapes a cluster during writes, reads and a full sync. Every query of the
// Grafana dashboard returns a result.
func TestPrometheus(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	program := testutil.Program(t, "prometheus")
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	var targets []string
	for _, n := range c.Nodes {
		n.Args = append(n.Args[:len(n.Args):len(n.Args)], "--http", n.Addr+rig.WebPort)
		n.Stop()
		n.Start()
		targets = append(targets, n.Addr+rig.WebPort)
	}
	server := startPrometheus(t, program, c.Nodes[0].Addr+":9090", targets)

	a, b := c.Nodes[0], c.Nodes[1]
	const size = 64 * rig.MiB
	a.CreateResource(a.RandomDisk("disk", size))
	a.Adm("set-traffic-limit", "sync", "500")
	b.Adm("join-resource", "r0", b.Disk("disk", size))

	client, block := a.Client(), bytes.Repeat([]byte("mars"), 4<<10)
	queries := dashboardQueries(t)
	defer func() {
		if len(queries) > 0 {
			t.Logf("no result for the query %s", queries[0])
		}
	}()
	a.WaitFor("each query of the dashboard has a result", func() bool {
		if err := client.Write(t.Context(), block, 0); err != nil {
			t.Fatal(err)
		}
		if err := client.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := client.ReadAt(block, size/2); err != nil {
			t.Fatal(err)
		}
		for len(queries) > 0 && server.hasResult(t, queries[0]) {
			queries = queries[1:]
		}
		return len(queries) == 0
	})
}

// dashboardQueries returns the queries of the Grafana dashboard with values for its variables.
func dashboardQueries(t testing.TB) (list []string) {
	t.Helper()
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(rig.ReadFile(t, "../../packaging/grafana/mars.json"), &board); err != nil {
		t.Fatal(err)
	}
	for _, p := range board.Panels {
		for _, q := range p.Targets {
			list = append(list, strings.NewReplacer("$__rate_interval", "10s", "$instance", ".*", "$resource", ".*").Replace(q.Expr))
		}
	}
	return list
}

// prometheus is the address of a server.
type prometheus string

// startPrometheus starts a server that scrapes the targets every second.
func startPrometheus(t testing.TB, program, addr string, targets []string) prometheus {
	t.Helper()
	dir := rig.WorkDir(t)
	list, err := json.Marshal(targets)
	if err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(dir, "prometheus.yml")
	rig.WriteFile(t, config, 0o600, fmt.Sprintf("global: {scrape_interval: 1s}\nscrape_configs: [{job_name: mars, static_configs: [{targets: %s}]}]\n", list))
	log := &testutil.Log{}
	cmd := exec.Command(program, "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr)
	cmd.Stdout, cmd.Stderr = log, log
	if err := realnode.Spawn(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		timer := time.AfterFunc(realnode.StopLimit, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait() // its exit code does not matter
		timer.Stop()
		if t.Failed() {
			t.Logf("--- prometheus\n%s", log)
		}
	})
	p := prometheus(addr)
	testutil.WaitFor(t, rig.WaitLimit, "Prometheus answers", func() bool {
		res, err := http.Get("http://" + addr + "/-/ready")
		if err != nil {
			return false
		}
		res.Body.Close()
		return res.StatusCode == http.StatusOK
	})
	return p
}

// hasResult reports whether a query returns any value.
func (p prometheus) hasResult(t testing.TB, query string) bool {
	t.Helper()
	res, err := http.PostForm("http://"+string(p)+"/api/v1/query", url.Values{"query": {query}})
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []json.RawMessage }
	}
	if err := json.NewDecoder(res.Body).Decode(&answer); err != nil || answer.Error != "" {
		t.Fatalf("%s: %s %v", query, answer.Error, err)
	}
	return len(answer.Data.Result) > 0
}
