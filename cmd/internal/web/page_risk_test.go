package web

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/status/trend"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/linux"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// The page of the cluster draws the resource that has missed its target, although another one had more at risk.
func TestRiskOfTheLastHour(t *testing.T) {
	recent, then := new(trend.RecentRPO), linux.Uptime()-time.Minute
	for resource, s := range map[string]trend.RPOSample{"r0": {Seconds: 50, Target: 300}, "r1": {Seconds: 20, Target: 10}} {
		s.Known = true
		recent.Add(resource, then, then, s)
		recent.Add(resource, then, then, trend.RPOSample{Known: true, Target: s.Target})
	}
	for path, want := range map[string]string{
		"/":             "Data at risk, last hour r1: up to 20 s; the worst of 2 resources RPO target: 10 s",
		"/?resource=r0": "Data at risk, last hour r0: up to 50 s RPO target: 5 min",
	} {
		text := words(pageWith(t, path, func(src *PageSource) { src.Risk = recent }))
		if !strings.Contains(text, want) || strings.Contains(text, "missed") != (path == "/") {
			t.Errorf("%s shows %s\nwant %s", path, text, want)
		}
	}
}

func TestPresentMissIsDrawn(t *testing.T) {
	missed, met := trend.RPOStep{Known: true, Outside: true, Peak: time.Minute}, trend.RPOStep{Known: true}
	curves := []riskCurve{
		{resource: "earlier", steps: []trend.RPOStep{missed, missed, met, {}}},
		{resource: "present", steps: []trend.RPOStep{met, met, missed, {}}},
	}
	if chart := newRiskChart("", curves, time.Now()); !strings.HasPrefix(chart.Detail, "present") {
		t.Errorf("the chart shows %s", chart.Detail)
	}
}

// A node without a copy draws what the primary has recorded, and marks the time after its last record.
func TestRiskOfTheLastDay(t *testing.T) {
	log := eventlog.At(vfs.OS, t.TempDir(), "b")
	meter := trend.NewRPOMeter("boot", 0, log.Submit)
	meter.Begin("r0", 0, func() (time.Duration, bool) { return 0, false })
	meter.Add("r0", 0, trend.RPOSample{Known: true, Seconds: 1})
	if err := meter.Close(9*time.Second, time.Now().Add(-3*time.Hour)); err != nil {
		t.Fatal(err)
	}
	text := words(pageWith(t, "/", func(src *PageSource) { src.Measurements = log.Follow(MeasurementFilter(time.Now())).Next }))
	for _, want := range []string{"r0: up to 10 s RPO target: no flushed write", "missed unknown"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q: %s", want, text)
		}
	}
}

// A sample claims that nothing is at risk only if a copy is known to have all writes that count.
func TestRiskOfTrees(t *testing.T) {
	behind := holds("hostb", 2) + holds("hostc", 2)
	sync := ofR0("sync-mode -> sync,1", "actual-hosta/sync-mode -> sync,1")
	noCopy := trend.RPOSample{Known: true, Target: 300, NoCopy: true, Stranded: true, NoStandby: true}
	for _, tc := range []struct {
		name, links string
		want        trend.RPOSample
	}{
		{"healthy", "", trend.RPOSample{Known: true, Target: 300}},
		{"one secondary is dead", dead("hostb"), trend.RPOSample{Known: true, Target: 300}},
		{"both are dead", dead("hostb") + dead("hostc"), trend.RPOSample{Known: true, Target: 300, Stranded: true, NoStandby: true}},
		{"writes of unknown age", behind, trend.RPOSample{Target: 300}},
		{"emergency mode", ofR0("actual-hosta/has-emergency -> 1"), noCopy},
		{"one copy", ofR0("data-hostb -> -", "data-hostc -> -"), noCopy},
		{"initial syncs", ofR0("syncstatus-hostb -> 0", "syncstatus-hostc -> 0"), noCopy},
		{"unflushed writes in mode sync", sync + behind, trend.RPOSample{Known: true}},
		{"degraded mode sync", sync + behind + ofR0("actual-hosta/sync-degraded -> 999999.000000000"), trend.RPOSample{}},
		{"mode sync is not in force yet", behind + ofR0("sync-mode -> sync,1"), trend.RPOSample{}},
	} {
		c := contextOn("hosta", healthyLinks(t, "r0")+tc.links)
		c.Res = "r0"
		got := trend.RPOSample(c.DataAtRisk())
		got.LogBytes = 0
		if got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

// A node without the logs takes the lag of a member from the primary, and not from the age of its last progress.
func TestLagOnNodeWithoutCopy(t *testing.T) {
	links := healthyLinks(t, "r0") + ofR0("data-hostc -> -") + holds("hostb", 2)
	now := contextOn("hostc", links).Now
	lacked := schema.LackedWrites{InLogs: now - symlinktree.Stamp(4*time.Second), OnDisk: now - symlinktree.Stamp(9*time.Second)}
	path, value := schema.Lagging.Of("r0", "hosta").To(schema.LaggingMembers{"hostb": lacked})
	c := contextOn("hostc", links+path+" -> "+value+"\n")
	c.Res = "r0"
	for what, want := range map[string]float64{"fetch": 4, "replay": 9} {
		if got, known := c.Lag("hostb", what); got != want || !known {
			t.Errorf("the lag of %s is %v s (known: %v), want %v", what, got, known, want)
		}
	}
}
