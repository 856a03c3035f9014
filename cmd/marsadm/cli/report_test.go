package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"mars/cluster/status/trend"
	"mars/internal/storage/eventlog"
)

// recordDay records the last day of r0, with a lag of ten minutes, a failover, and an hour without marsd.
func recordDay(t *testing.T, r *rig) {
	t.Helper()
	log, began := eventlog.At(r.env.FS, r.root, r.node), base.Add(-24*time.Hour)
	good := trend.RPOSample{Known: true, Target: 300}
	run := func(boot string, from, until time.Duration, meanwhile func(*trend.RPOMeter)) {
		meter := trend.NewRPOMeter(boot, from, log.Submit)
		meter.Begin("r0", from, func() (time.Duration, bool) { return 0, false })
		meter.Add("r0", from, good)
		meanwhile(meter)
		must(t, meter.Close(until, began.Add(until)))
	}
	run("first", 0, 2*time.Hour, func(meter *trend.RPOMeter) {
		meter.Changed("r0", time.Hour)
		meter.Add("r0", time.Hour+time.Second, trend.RPOSample{Known: true, Target: 300, Seconds: 1, Stranded: true, NoStandby: true})
		meter.Add("r0", time.Hour+10*time.Minute, good)
	})
	run("second", 3*time.Hour, 24*time.Hour, func(*trend.RPOMeter) {})
	event := func(after time.Duration, e eventlog.Event) {
		e.Time, e.Resources = began.Add(after), []string{"r0"}
		must(t, log.Submit(e))
	}
	event(-time.Hour, eventlog.Event{Kind: eventlog.Failover, Failover: &eventlog.RoleChange{From: "hosta", To: "hostb"}})
	event(-time.Minute, eventlog.Event{Kind: eventlog.Drill, Result: eventlog.Failed, Seconds: 14})
	event(3*time.Hour, eventlog.Event{Kind: eventlog.Failover, Failover: &eventlog.RoleChange{From: "hostb", To: "hosta",
		Automatic: true, Cause: "was <b>\x1b[31m", LossSeconds: new(2.2), LossBytes: new(int64(8192))}})
	event(4*time.Hour, eventlog.Event{Kind: eventlog.Recovered, Failover: &eventlog.RoleChange{RTO: new(75.0)}})
	event(5*time.Hour, eventlog.Event{Kind: eventlog.Drill, Result: eventlog.Interrupted})
	event(6*time.Hour, eventlog.Event{Kind: eventlog.Measurement, Result: eventlog.Succeeded, Seconds: 3,
		Data: json.RawMessage(`{"archive_check":1,"read_data":false}`)})
}

func reportOf(t *testing.T, r *rig, args ...string) RPOResource {
	t.Helper()
	var doc RPOReport
	must(t, json.Unmarshal([]byte(r.run(append([]string{"report", "--json"}, args...)...).out), &doc))
	return doc.Resources[0]
}

func TestReport(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	recordDay(t, r)
	r.put(secondResource)
	const want = `Recovery report, 2026-11-22 12:00 to 2026-11-23 12:00 UTC

RESOURCE  RPO TARGET    WORST  99TH PCT  IN TARGET  UNKNOWN  NO STANDBY  FAILOVERS
r0             5 min   10 min       0 s    95.48 %      1 h  9 min 59 s          1
r1             5 min  unknown   unknown     0.00 %      1 d     unknown          0

r0: RPO missed, 2026-11-22 12:00 to 2026-11-23 12:00
  RPO target     5 min
  data at risk   worst: 10 min, shortly before 2026-11-22 13:10:00
                 99th percentile: 0 s
  in target      95.48 % of the time; missed for 5 min
  unknown        1 h
  no standby     9 min 59 s
  last drill     failed on hosta at 2026-11-22 11:59, in 14 s
  last verify    never: no scrub has proven the copies equal
  archive check  passed on hosta at 2026-11-22 18:00, in 3 s, without reading
                 the data
  retention      none
  archive        none
  failover       2026-11-22 15:00, automatic, from hostb to hosta
                 cause: hostb was <b>\x1b[31m
                 lost: at most 3 s of writes, at least 8.0 KiB
                 RTO: 1 min 15 s

r1: RPO unknown, 2026-11-22 12:00 to 2026-11-23 12:00
  RPO target     5 min
  data at risk   unknown: no primary has stored figures for this period; it does
                 so about every 15 minutes
  in target      0.00 % of the time
  unknown        1 d
  no standby     unknown
  last drill     none recorded
  last verify    never: no scrub has proven the copies equal
  archive check  none recorded
  retention      none
  archive        none
  failovers      none recorded
`
	if got := r.run("report", "--since", "24h").out; got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	res := reportOf(t, r, "r0", "--since=24h")
	if res.Within != 23*3600-300 || res.Outside != 300 || res.Unknown != 3600 || *res.Worst != 600 || *res.Failovers[0].RTO != 75 {
		t.Errorf("the JSON document has %+v", res)
	}
	if res = reportOf(t, r, "r0"); res.Unknown != (29*24+1)*3600 || len(res.Failovers) != 2 {
		t.Errorf("for 30 days the JSON document has %+v", res)
	}
	html := r.run("report", "--html", "--since=24h").out
	if !strings.Contains(html, `hostb was &lt;b&gt;\x1b[31m`) || strings.Contains(html, "<script") || strings.Contains(html, "//") {
		t.Errorf("the page lacks the cause as text, or needs more than itself:\n%s", html)
	}
}

// The target follows from the sync mode, else from max-loss, else from the warning limit of the lag.
func TestReportTarget(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	for _, step := range []struct {
		links string
		want  float64
	}{
		{"", 300},
		{"resource-r0/defaults/check-limits -> lag=60:600", 60},
		{`resource-r0/defaults/auto-failover -> {"switch":"on","max_loss":10000000000}`, 10},
		{"resource-r0/sync-mode -> near,1,50", 10},
		{"resource-r0/sync-mode -> sync,1", 0},
	} {
		r.put(step.links)
		if got := reportOf(t, r).Target; got != step.want {
			t.Errorf("after %q the target is %v s, want %v", step.links, got, step.want)
		}
	}
}

func TestReportRefusals(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	for line, want := range map[string]string{
		"report r9":            "r9",
		"report --since 0":     "needs a duration",
		"report --since=soon":  "soon",
		"report --since=-3d":   "-3d",
		"report --html --json": "either --json or --html",
	} {
		if got := r.run(strings.Fields(line)...); got.code == 0 || !strings.Contains(got.err, want) {
			t.Errorf("%s: %+v, want an error with %q", line, got, want)
		}
	}
}
