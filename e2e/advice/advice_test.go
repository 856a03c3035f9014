//go:build e2e

package advice

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/alerttest"
	"mars/internal/testkit/testutil"
)

// unmeasured lists conditions that metrics do not have, or only a minute later: those of a stopped marsd and of silent
// hosts. The test of replica-silent covers the latter.
var unmeasured = []string{"daemon-never", "daemon-stopped", "daemon-silent", "primary-silent", "old-primary-silent"}

// trouble is a fault that an operator meets.
type trouble struct {
	name  string
	spoil func()    // causes the fault; may set Cluster.Cure and Cluster.Verify
	on    *rig.Node // the node on which why is asked
	finds []string  // conditions, one of which must be the first problem
}

// repair causes each fault on r0 and follows the advice of why until no node has a problem. While a condition lasts,
// status, its JSON, the metrics and the page must show it and its alert must fire. marsd must run with ServeWeb.
func repair(t *testing.T, c *rig.Cluster, troubles []trouble) {
	var alerts []alerttest.Case
	for _, tt := range troubles {
		ok := t.Run(tt.name, func(t *testing.T) {
			begin := time.Now()
			c.Cure, c.Verify = nil, func() {}
			tt.spoil()
			text := ""
			if !slices.Contains(unmeasured, tt.finds[0]) {
				var scrape string
				scrape, text = showsProblem(tt.on, tt.finds...)
				alerts = append(alerts, alertsOf(tt.on, tt.name, scrape))
			}
			operator.Follow(tt.on, tt.finds...)
			for _, n := range c.Nodes {
				n.WaitFor("finds no problem", func() bool { return len(operator.Problems(n)) == 0 })
				alerts = append(alerts, alertsOf(n, "after "+tt.name, showsNoProblem(n, text)))
			}
			if c.Cure != nil {
				t.Error("the problem ended although no advice was to look for its cause")
			}
			c.Verify()
			t.Logf("%v", time.Since(begin).Round(time.Second))
		})
		if !ok {
			for _, n := range c.Nodes {
				out, errs, _ := n.Try("why", "r0")
				t.Logf("%s: %s%s", n.Name, out, errs)
			}
			break
		}
	}
	alerttest.Check(t, "../..", alerts...)
}

// advisedPair starts a long test with two nodes that replicate r0 and serve the status page.
func advisedPair(t *testing.T, size int, args ...string) (c *rig.Cluster, a, b *rig.Node) {
	testutil.Long(t)
	t.Parallel()
	c = rig.NewCluster(t, 2, rig.WithArgs(append(args, rig.FastArgs...)...))
	a, b = c.Nodes[0], c.Nodes[1]
	c.ServeWeb()
	rig.Replicate(a, b, size)
	a.ResyncByHand()
	return c, a, b
}

// TestAdviceIsTried: another file of this package, or TestServiceAdvice, names each condition that advises a command.
// So no new advice stays untested.
func TestAdviceIsTried(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	files = append(files, "../../cluster/sim/model_service_draw_test.go") // it needs units that fail on demand
	var tests strings.Builder
	for _, file := range files {
		if file != "advice_test.go" && file != "shown_test.go" { // they name conditions without trying them
			tests.Write(rig.ReadFile(t, file))
		}
	}
	for _, c := range status.Conditions {
		if c.Action != "" && !strings.Contains(tests.String(), strconv.Quote(c.Name)) {
			t.Errorf("no test follows the advice for the condition %s", c.Name)
		}
	}
}

// invalidatePaused discards the replica of n, and leaves its full sync paused at the start. invalidate switches the sync
// on, which can end before pause-sync, so its progress is reset by hand.
func invalidatePaused(n *rig.Node) {
	n.T.Helper()
	n.Adm("invalidate", "r0", "--full")
	n.Adm("pause-sync", "r0")
	n.Adm("detach", "r0")
	n.Hand("ln -sfn 0 resource-r0/syncstatus-%s", n.Name)
	n.Adm("attach", "r0")
	n.Adm("wait-cluster")
}
