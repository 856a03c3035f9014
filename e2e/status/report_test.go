//go:build e2e

package status

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// figures is a resource in the output of report --json.
type figures struct {
	From, Until time.Time
	Target      float64 `json:"target_seconds"`
	Worst       float64 `json:"worst_seconds"`
	P99         float64 `json:"p99_seconds"`
	Ratio       float64 `json:"within_target_ratio"`
	Within      float64 `json:"within_target_seconds"`
	Outside     float64 `json:"outside_target_seconds"`
	Unknown     float64 `json:"unknown_seconds"`
	NoStandby   float64 `json:"no_standby_seconds"`
	Failovers   []struct {
		From, To, Cause string
		Automatic       bool
		Loss            *float64 `json:"loss_seconds"`
		RTO             *float64 `json:"rto_seconds"`
	}
	Drill        *recoveryTest `json:"last_drill"`
	ArchiveCheck *recoveryTest `json:"last_archive_check"`
	Verify       struct{ State string }
	Timelines    []struct{ Host string }
	Archives     []struct{ Host string }
}

type recoveryTest struct {
	Host   string
	Passed bool
}

func figuresOn(n *rig.Node) figures {
	n.T.Helper()
	var doc struct{ Resources []figures }
	if err := json.Unmarshal([]byte(n.Adm("report", "r0", "--since=90d", "--json")), &doc); err != nil {
		n.T.Fatal(err)
	}
	return doc.Resources[0]
}

// awaitFigures waits until the report on n has a record that ends after a time.
func awaitFigures(n *rig.Node, after time.Time) (f figures) {
	n.T.Helper()
	n.WaitFor("has figures up to "+after.String(), func() bool {
		f = figuresOn(n)
		return f.Within > 0 && !f.Until.Before(after.Truncate(time.Second))
	})
	return f
}

// month is a cluster whose days pass at once. a and b have r0. c has no copy.
type month struct {
	*rig.Cluster
	calendar *realnode.Calendar
	a, b, c  *rig.Node
	began    time.Time // by the real clock
}

func newMonth(t *testing.T) *month {
	cl := rig.NewCluster(t, 3, rig.Apart(), rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	calendar, err := realnode.NewCalendar(cl.Dir + "/calendar")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { calendar.Close() })
	for _, n := range cl.Nodes {
		n.UseVariant(calendar.Env(), rig.WatchedSkips)
	}
	cl.Form()
	return &month{Cluster: cl, calendar: calendar, a: cl.Nodes[0], b: cl.Nodes[1], c: cl.Nodes[2], began: time.Now()}
}

// skip lets time pass, and waits until the primary has recorded it.
func (m *month) skip(primary *rig.Node, d time.Duration) {
	m.T.Helper()
	before := figuresOn(primary)
	m.calendar.Skip(d)
	primary.WaitFor("has recorded the skipped time", func() bool {
		f := figuresOn(primary)
		return f.Within+f.Outside >= before.Within+before.Outside+d.Seconds()
	})
}

// workDays lets days pass, on each of which a write reaches the secondary at once.
func (m *month) workDays(primary, secondary *rig.Node, days int) {
	m.T.Helper()
	for day := range days {
		rig.WriteAt(m.T, primary, 0, byte(day))
		rig.Settle(primary, secondary)
		m.awaitCalm(primary)
		m.skip(primary, 24*time.Hour)
	}
	m.awaitCalm(primary)
}

// awaitCalm waits until the primary has had a standby with all writes for longer than it needs to take a sample.
func (m *month) awaitCalm(primary *rig.Node) {
	m.T.Helper()
	m.awaitLasting(primary, "none known")
}

// awaitLasting waits until status on n has shown a text for some samples. A skip prolongs the last sample.
func (m *month) awaitLasting(n *rig.Node, text string) {
	m.T.Helper()
	since := time.Now()
	n.WaitFor("keeps showing "+text, func() bool {
		if out, _, _ := n.Try("status", "--json"); !strings.Contains(out, text) {
			since = time.Now()
		}
		return time.Since(since) > 2500*time.Millisecond
	})
}

// TestReportOfAMonth: after a month with an outage of the WAN, a stopped marsd and a failover, each node reports what the
// test has measured.
func TestReportOfAMonth(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	m := newMonth(t)
	a, b, now := m.a, m.b, m.calendar.Now
	created := now()
	rig.Replicate(a, b, 4*rig.MiB)
	a.Adm("set-verify-interval", "r0", "0") // a scrub that a skip makes due would count as a write during the whole skip
	m.workDays(a, b, 3)

	m.Isolate(b)
	cut := now()
	a.WaitFor("notices the outage", func() bool { out, _, _ := a.Try("status"); return strings.Contains(out, "unreachable") })
	m.awaitLasting(a, "no standby")
	m.skip(a, time.Hour)
	rig.WriteAt(t, a, 0, 'w')
	stranded := now()
	m.awaitLasting(a, "and no other copy can be promoted")
	m.skip(a, 12*time.Hour)
	m.Heal()
	rig.Settle(a, b)
	outage, peak := now().Sub(cut), now().Sub(stranded)
	m.awaitCalm(a)
	m.skip(a, 10*24*time.Hour)
	m.workDays(a, b, 1)

	a.Stop()
	stopped := now()
	m.calendar.Skip(48 * time.Hour)
	a.Start()
	a.Primary()
	unknown := now().Sub(stopped)
	m.workDays(a, b, 2)

	rig.WriteAt(t, a, 0, 'k')
	rig.Settle(a, b)
	b.PauseFetch()
	rig.WriteAt(t, a, 0, 'l')
	lost := now()
	m.awaitLasting(a, "grow with each write")
	m.skip(a, 20*time.Minute)
	rig.WriteAt(t, a, 0, 'm')
	awaitFigures(b, figuresOn(a).Until)
	a.Kill()
	failed := now()
	m.calendar.Skip(40 * time.Minute)
	b.Failover("", "r0", "--force")
	rig.WriteAt(t, b, 0, 'n')
	recovered := now()
	m.awaitLasting(b, "no standby")
	m.skip(b, 2*time.Hour)
	a.Start()
	a.Adm("invalidate", "r0", "--yes")
	b.Adm("resume-fetch", "r0")
	rig.Settle(b, a)
	alone := now().Sub(recovered)
	m.awaitCalm(b)
	m.skip(b, 12*24*time.Hour)
	m.workDays(b, a, 1)
	end := now()

	const target = 5 * time.Minute
	unknown += recovered.Sub(failed)
	outside := (outage - target) + (failed.Sub(lost) - target) + alone
	known := end.Sub(created) - unknown
	p99 := peak - (known/100 - alone) // the time without a copy is worse than any age
	slack := time.Since(m.began)      // the test does not know what has happened while the real clock ran
	for _, n := range m.Nodes {
		f := awaitFigures(n, figuresOn(b).Until)
		if len(f.Failovers) != 1 || f.Failovers[0].Loss == nil || f.Failovers[0].RTO == nil {
			t.Fatalf("%s: the failovers are %+v, want one with loss and RTO", n.Name, f.Failovers)
		}
		failover := f.Failovers[0]
		if failover.From != a.Name || failover.To != b.Name || failover.Automatic || failover.Cause == "" {
			t.Errorf("%s: the failover is %+v", n.Name, failover)
		}
		for _, x := range []struct {
			name string
			got  float64
			want time.Duration
		}{
			{"the period", f.Until.Sub(f.From).Seconds(), end.Sub(created)},
			{"the worst", f.Worst, peak},
			{"within the target", f.Within, known - outside},
			{"outside", f.Outside, outside},
			{"unknown", f.Unknown, unknown},
			{"without a standby", f.NoStandby, outage + alone},
			{"the loss that a has measured", *failover.Loss, failed.Sub(lost)},
			{"the RTO", *failover.RTO, recovered.Sub(failed)},
		} {
			t.Logf("%s: %s: %.0f s, measured %.0f s", n.Name, x.name, x.got, x.want.Seconds())
			if math.Abs(x.got-x.want.Seconds()) > slack.Seconds() {
				t.Errorf("%s: %s differs by more than %v", n.Name, x.name, slack)
			}
		}
		if f.P99 < (p99-slack).Seconds() || f.P99 > 1.2*p99.Seconds() {
			t.Errorf("%s: the 99th percentile is %v s, want %v or at most a fifth more", n.Name, f.P99, p99)
		}
		if want := 1 - (outside+unknown).Seconds()/end.Sub(created).Seconds(); math.Abs(f.Ratio-want) > 0.001 {
			t.Errorf("%s: the share within the target is %v, want %v", n.Name, f.Ratio, want)
		}
	}
	t.Log(b.Adm("report", "--since=90d"))
	t.Run("in a browser", func(t *testing.T) { checkReportPage(t, b) })
}

// checkReportPage opens the report on the month as a file.
func checkReportPage(t *testing.T, n *rig.Node) {
	b := NewBrowser(t)
	n.Adm("create-resource", "a_resource_with_a_very_long_name_that_nobody_would_choose", n.Disk("long", rig.MiB))
	file := filepath.Join(rig.WorkDir(t), "report.html")
	if err := os.WriteFile(file, []byte(n.Adm("report", "--since=90d", "--html")), 0o600); err != nil {
		t.Fatal(err)
	}
	b.Open("file://" + file)
	for name, width := range map[string]int{"report-wide": 1280, "report-paper": 680, "report-phone": 360} {
		b.Size(width, 1500, "light")
		if name == "report-paper" {
			b.call(nil, "Emulation.setEmulatedMedia", map[string]any{"media": "print"})
		}
		b.Shows("RPO missed", "at all other known times: at most 12 h", "unknown 2 d", "forced, from hosta to hostb")
		b.WantAllVisible(width)
		b.Picture(name)
	}
	for _, part := range []string{"curve", "outside", "gap"} {
		if b.Eval(`document.querySelector("#resource-1 path.`+part+`").getBBox().width > 0`) != true {
			t.Errorf("the chart lacks its part %s", part)
		}
	}
	if loaded := b.Eval(`performance.getEntriesByType("resource").length`); loaded != 0.0 || b.Faults != nil {
		t.Errorf("the page loads %v other files, and the browser reports %v", loaded, b.Faults)
	}
}

// TestReportInModeSync: writes put nothing at risk, an automatic failover loses none, and the time alone misses the target.
func TestReportInModeSync(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	rig.Replicate(a, b, 4*rig.MiB)
	a.Adm("set-sync-mode", "r0", "sync")
	a.Adm("set-voters", a.Name, b.Name, c.Name)
	a.Adm("set-auto-failover", "r0", "on", "--after=15s", "--min-copies=1")
	a.WaitFor("has a standby", func() bool { out, _, _ := a.Try("status", "--json"); return strings.Contains(out, `"ready": true`) })
	before := awaitFigures(a, time.Now().Add(2*time.Second))
	var f figures
	a.WaitFor("has recorded a time with writes", func() bool {
		rig.WriteAt(t, a, 0, 's')
		f = figuresOn(a)
		return f.Until.After(before.Until)
	})
	if f.Target != 0 || f.Outside != before.Outside || f.NoStandby != before.NoStandby || f.Unknown != before.Unknown {
		t.Errorf("the writes have changed the figures from\n%+v to\n%+v", before, f)
	}
	awaitFigures(c, f.Until)

	a.Kill()
	failed := time.Now()
	c.WaitFor("reports the failover, and the time alone", func() bool {
		f = figuresOn(c)
		return len(f.Failovers) == 1 && f.Failovers[0].RTO != nil && f.Outside > before.Outside+2
	})
	got := f.Failovers[0]
	if !got.Automatic || got.Loss == nil || *got.Loss != 0 || *got.RTO < 10 || *got.RTO > time.Since(failed).Seconds() {
		t.Errorf("the failover is %+v, want no loss and an RTO of about 15 s", got)
	}
	if f.Unknown < before.Unknown+10 || f.NoStandby <= before.NoStandby {
		t.Errorf("the figures lack the time without a primary or without a standby: %+v", f)
	}
}

// TestReportOfRecoveryTests: a node reports the drill, the scrub and the archive check of another one, also without marsd.
func TestReportOfRecoveryTests(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := cl.Nodes[0], cl.Nodes[1]
	rig.Replicate(a, b, 4*rig.MiB)
	rig.WriteAt(t, a, 0, 'a')
	rig.Settle(a, b)
	b.Adm("set-retention", "r0", "1d")
	b.Adm("set-archive", "r0", b.Path("archive"), "1d")
	b.Adm("archive", "wait", "r0")
	a.Adm("verify", "r0")
	b.Adm("rehearse", "r0", "--", "true")
	b.Adm("archive", "check", b.Path("archive"), "--read")
	passed := recoveryTest{Host: b.Name, Passed: true}
	isComplete := func() bool {
		f := figuresOn(a)
		hasTests := f.Drill != nil && *f.Drill == passed && f.ArchiveCheck != nil && *f.ArchiveCheck == passed
		return hasTests && f.Verify.State == "good" && len(f.Timelines) == 1 && len(f.Archives) == 1
	}
	a.WaitFor("reports all tests as passed", isComplete)

	rig.Tool(t, "find", b.Path("archive"), "-type", "f", "-name", "*.*.*.*", "-exec", "truncate", "-s", "-9", "{}", "+")
	rig.MustFail(b, time.Minute, "archive", "check", b.Path("archive"), "--read")
	a.WaitFor("reports the failed check", func() bool { return !figuresOn(a).ArchiveCheck.Passed })
	b.Stop() // it would write the archive again
	if err := os.RemoveAll(b.Path("archive")); err != nil {
		t.Fatal(err)
	}
	rig.MustFail(b, time.Minute, "archive", "check", b.Path("archive"))
	if text := rig.OneLine(b.Adm("report")); !strings.Contains(text, "without reading the data") {
		t.Errorf("the check of a deleted archive is not the last one:\n%s", text)
	}
	a.Stop()
	if f := figuresOn(a); f.Within+f.Outside == 0 || f.Drill == nil {
		t.Errorf("without marsd the report has %+v", f)
	}
}

func TestReportOfARecreatedResource(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.NewCluster(t, 1).Nodes[0]
	create := func(disk string) time.Time {
		began := time.Now().Truncate(time.Second)
		a.CreateResource(a.Disk(disk, rig.MiB))
		return began
	}
	from := func() time.Time {
		var doc struct{ Resources []struct{ From time.Time } }
		if err := json.Unmarshal([]byte(a.Adm("report", "--json")), &doc); err != nil {
			t.Fatal(err)
		}
		return doc.Resources[0].From
	}
	const slack = 3 * time.Second
	first := create("first")
	a.WaitFor("reports from the creation on", func() bool { return from().After(first.Add(-slack)) && time.Since(first) > 3*slack })
	a.Adm("secondary", "r0")
	a.Adm("down", "r0")
	a.Adm("leave-resource", "r0")
	a.Adm("delete-resource", "r0")
	second := create("second")
	a.WaitFor("reports from the second creation on", func() bool { return from().After(second.Add(-slack)) })
}
