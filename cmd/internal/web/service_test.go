package web

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"mars/cluster/status"
)

var database = &status.ServiceReport{Host: "a", State: "running", Mounts: []string{"/srv/db"}, Units: []string{"db.service"},
	Address: "192.0.2.10", Unfit: map[string]string{"b": "it lacks db.service"}}

func TestServiceOnPage(t *testing.T) {
	r := resource("r0", member("a", isPrimary), member("b"))
	r.Service = database
	page := words(pageOf(t, clusterOf(r)).get("/").Body.String())
	const want = "running a 192.0.2.10 /srv/db, db.service b"
	if !strings.Contains(page, want) {
		t.Errorf("the page lacks %q: %s", want, page)
	}
}

func TestServiceMetrics(t *testing.T) {
	check := &status.HealthCheckReport{Name: "http", Unchecked: map[string]string{"b": "it lacks http"}}
	o := &status.Overview{Node: &status.NodeReport{Host: "a"}, Resources: []status.ResourceOverview{
		{Report: &status.Report{Resource: "r0", Host: "a", Kind: "member", Service: database, HealthCheck: check}},
		{Report: &status.Report{Resource: "r1", Host: "a", Kind: "member", Service: &status.ServiceReport{State: "starting", NotReady: true}}},
		{Report: &status.Report{Resource: "r2", Host: "a", Kind: "member"}},
	}}
	const want = `# HELP mars_service_not_ready Whether the application has been started, and has failed its health check for 30 seconds.
# TYPE mars_service_not_ready gauge
mars_service_not_ready{resource="r0"} 0
mars_service_not_ready{resource="r1"} 1
# HELP mars_service_running Whether the application runs on the designated primary.
# TYPE mars_service_running gauge
mars_service_running{resource="r0"} 1
mars_service_running{resource="r1"} 0
# HELP mars_service_unchecked_members Members that cannot run the health check of the application.
# TYPE mars_service_unchecked_members gauge
mars_service_unchecked_members{resource="r0"} 1
# HELP mars_service_unfit_members Members that could not start the application.
# TYPE mars_service_unfit_members gauge
mars_service_unfit_members{resource="r0"} 1
mars_service_unfit_members{resource="r1"} 0
`
	err := testutil.GatherAndCompare(metrics(o, counted{}), strings.NewReader(want), "mars_service_not_ready", "mars_service_running",
		"mars_service_unchecked_members", "mars_service_unfit_members")
	if err != nil {
		t.Error(err)
	}
}
