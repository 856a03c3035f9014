package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"mars/cluster/status/trend"
	"mars/internal/storage/eventlog"
	"mars/internal/testkit/mutants"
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

RESOURCE  RPO TARGET    WORST  99TH PCT  IN TARGET  UNKNOWN  NO STANDBY  FAILOVERS   WORST RTO  DRILLS
r0             5 min   10 min       0 s    95.48 %      1 h  9 min 59 s          1  1 min 15 s    none
r1             5 min  unknown   unknown     0.00 %      1 d     unknown          0           -    none

r0: RPO missed, 2026-11-22 12:00 to 2026-11-23 12:00
  RPO target     5 min
  data at risk   worst: 10 min, shortly before 2026-11-22 13:10:00
                 99th percentile: 0 s
  in target      95.48 % of 1 d; missed for 5 min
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
  drill          2026-11-22 17:00, interrupted on hosta after 0 s
                 tested: not recorded

r1: RPO unknown, 2026-11-22 12:00 to 2026-11-23 12:00
  RPO target     5 min
  data at risk   unknown: no primary has stored figures for this period; it does
                 so about every 15 minutes
  in target      0.00 % of 1 d
  unknown        1 d
  no standby     unknown
  last drill     none recorded
  last verify    never: no scrub has proven the copies equal
  archive check  none recorded
  retention      none
  archive        none
  failovers      none recorded
`
	if got, _, _ := strings.Cut(r.run("report", "--since", "24h").out, "\nTerms\n  resource"); got != want {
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

// The target is the key rpo, or follows from the sync mode, from max-loss, or from the warning limit of the lag.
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
		{"resource-r0/defaults/rpo -> 30", 30},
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
		"report r9":                                "r9",
		"report --since 0":                         "needs a duration",
		"report --since=soon":                      "soon",
		"report --since=-3d":                       "-3d",
		"report --from=soon":                       "no date like",
		"report --to=2026-02-30":                   "no date like",
		"report --from=2030-01-01":                 "in the future",
		"report --from=2026-02-02 --to=2026-02-01": "end after its begin",
		"report --from=2026-02-02 --since=1d":      "either --since or --from",
		"events --follow --to=2026-02-01":          "either --follow or --to",
		"set-rpo r0 0":                             "off removes the target",
		"set-rto r0 5":                             "off removes the target",
		"report --html --json":                     "either --json or --html",
	} {
		if got := r.run(strings.Fields(line)...); got.code == 0 || !strings.Contains(got.err, want) {
			t.Errorf("%s: %+v, want an error with %q", line, got, want)
		}
	}
}

func reportsOf(t *testing.T, r *rig, args ...string) []RPOResource {
	t.Helper()
	var doc RPOReport
	must(t, json.Unmarshal([]byte(r.run(append([]string{"report", "--json"}, args...)...).out), &doc))
	return doc.Resources
}

// submit records an event of a resource some time before now.
func submit(t *testing.T, r *rig, resource string, ago time.Duration, e eventlog.Event) {
	t.Helper()
	e.Time, e.Resources = base.Add(-ago), []string{resource}
	must(t, eventlog.At(r.env.FS, r.root, r.node).Submit(e))
}

// A date includes its day. The report has each drill, also a failure before a pass.
func TestReportOfADate(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	recordDay(t, r)
	r.put("resource-r0/defaults/rto -> 60")
	submit(t, r, "r0", 13*time.Hour, eventlog.Event{Kind: eventlog.Drill, Result: eventlog.Succeeded, Tested: "the file system"})
	submit(t, r, "r0", 11*time.Hour, eventlog.Event{Kind: eventlog.Drill, Result: eventlog.Failed, Text: "the next day"})
	day := []string{"--from=2026-11-22", "--to=2026-11-22"}
	res := reportOf(t, r, day...)
	if len(res.Drills) != 3 || res.Drills[2].Tested != "the file system" || !res.Drill.Passed || res.drillsCell() != "1 of 2 failed" {
		t.Errorf("the drills are %+v, the last one is %+v", res.Drills, res.Drill)
	}
	if len(res.Failovers) != 2 || res.Failovers[0].RTOMet != nil || !res.Failovers[1].MissesRTO() || res.rtoCell() != "unknown" {
		t.Errorf("the failovers are %+v", res.Failovers)
	}
	if res = reportOf(t, r, "--to=2026-11-22 12:00"); len(res.Failovers) != 1 || res.Verdict() != unknown || res.Unknown != 30*24*3600 {
		t.Errorf("before the first figures the report has %+v", res)
	}
	if out := r.run(append([]string{"events"}, day...)...).out; strings.Count(out, "It took") != 3 || strings.Contains(out, "the next day") {
		t.Errorf("the events of that day are:\n%s", out)
	}
}

func TestReportKeepsDeletedResources(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	failover := eventlog.Event{Kind: eventlog.Failover, Failover: &eventlog.RoleChange{From: "hosta", To: "hostb"}}
	submit(t, r, "gone", 3*time.Hour, failover)
	submit(t, r, "gone", 2*time.Hour, eventlog.Event{Kind: eventlog.Command, Command: "delete-resource", Result: eventlog.Succeeded})
	list := reportsOf(t, r)
	if len(list) != 2 || list[0].Deleted || !list[1].Deleted || len(list[1].Failovers) != 1 || !list[1].Until.Equal(base.Add(-2*time.Hour)) {
		t.Fatalf("the report has %+v", list)
	}
	if got := r.run("report", "gone"); got.code != 0 || !strings.Contains(got.out, "gone (deleted): RPO unknown") || strings.Contains(got.out, "r0") {
		t.Errorf("the report on that name is %+v", got)
	}
	if list = reportsOf(t, r, "--since=1h"); len(list) != 1 {
		t.Errorf("after the deletion the report has %+v", list)
	}
}

// A resource that was created again does not have the figures of the deleted one, even before it has its own.
func TestReportOfANameThatIsUsedAgain(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	recordDay(t, r)
	r.put("resource-r0/id -> 7")
	if list := reportsOf(t, r); len(list) != 1 {
		t.Fatalf("without a deletion the report has %+v", list)
	}
	r.put("resource-r0/defaults/deleted -> 1")
	list := reportsOf(t, r)
	if len(list) != 2 || list[0].Outside != 0 || len(list[0].Failovers) != 0 || list[0].Unknown > recordedWithin.Seconds() {
		t.Fatalf("the report has %+v", list)
	}
	if old := list[1]; !old.Deleted || old.Outside != 300 || len(old.Failovers) != 2 {
		t.Errorf("the deleted resource has %+v", old)
	}
}

func TestReportOfANewResource(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	meter := trend.NewRPOMeter("boot", 0, eventlog.At(r.env.FS, r.root, r.node).Submit)
	meter.Begin("r0", 0, func() (time.Duration, bool) { return 0, true })
	meter.Add("r0", 0, trend.RPOSample{Known: true, Target: 300, NoCopy: true, Stranded: true, NoStandby: true})
	meter.Add("r0", 10*time.Minute, trend.RPOSample{Known: true, Target: 300})
	must(t, meter.Close(time.Hour, base))
	r.wantPhrases(map[string]int{"r0: RPO met": 1, "not yet protected for 10 min": 1, "100.00 % of 50 min": 1}, "report")
	r.wantPhrases(map[string]int{"r0: not yet protected": 1, "% of 0": 0}, "report", "--to=2026-11-23 11:05")
}

func TestReportMutants(t *testing.T) {
	mutants.Check(t, mutants.Group{
		Run: "TestReportOfADate$|TestReportKeepsDeletedResources$|TestReportOfANameThatIsUsedAgain$",
		Mutants: []mutants.Mutant{
			{Name: "the report has only present resources", In: "cli.resourceLife.overlaps", Old: "l.summary != nil ||", New: "l.summary != nil &&"},
			{Name: "the last day is left out", In: "cli.parseDateOrTime", Old: "day.AddDate(0, 0, 1)", New: "day.Add(time.Second)"},
			{Name: "a restored ID begins a new resource", In: "cli.recentCreation", Old: "!hasRecords ||", New: "true ||"},
		},
	})
}
