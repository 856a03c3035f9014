package web

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"mars/cluster/status"
)

var twoForecasts = []status.ForecastReport{
	{Host: "b", Primary: "a", RestBytes: 900, WriteRate: 700, LineRate: 500, Growth: 200, Full: new(600.0)},
	{Host: "c", Primary: "a", RestBytes: 800, WriteRate: 700, LineRate: 720, Growth: -20, CatchUp: new(40.0)},
}

func TestForecastOnPage(t *testing.T) {
	r := resource("r0", member("a", isPrimary), member("b"), member("c"))
	r.Forecasts = twoForecasts
	page := words(pageOf(t, clusterOf(r)).get("/").Body.String())
	for _, want := range []string{"700 B/s 500 B/s does not catch up", "logs on a is full in 10 min", "720 B/s caught up in 40 s"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q: %s", want, page)
		}
	}
}

func TestForecastMetrics(t *testing.T) {
	r := &status.Report{Resource: "r0", Host: "a", Kind: "member", Forecasts: twoForecasts}
	o := &status.Overview{Node: &status.NodeReport{Host: "a"}, Resources: []status.ResourceOverview{{Report: r}}}
	const want = `# HELP mars_backlog_catch_up_seconds Time until a member has caught up; missing if it does not.
# TYPE mars_backlog_catch_up_seconds gauge
mars_backlog_catch_up_seconds{replica="c",resource="r0"} 40
# HELP mars_backlog_space_full_seconds Time until growing backlogs fill the space for logs.
# TYPE mars_backlog_space_full_seconds gauge
mars_backlog_space_full_seconds{replica="b",resource="r0"} 600
`
	err := testutil.GatherAndCompare(metrics(o, counted{}), strings.NewReader(want), "mars_backlog_catch_up_seconds", "mars_backlog_space_full_seconds")
	if err != nil {
		t.Error(err)
	}
}
