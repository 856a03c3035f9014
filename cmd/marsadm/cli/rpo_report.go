package cli

import (
	"math"
	"slices"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/format/wording"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
)

// The code in rpo*.go puts together what marsadm report shows: how well each resource has kept its RPO, what its
// failovers have cost, and when its recovery was last tested. It reads the event log and the summary of status, and
// measures nothing itself.

// rpoEventKinds are the kinds of the events that newRPOReport needs.
var rpoEventKinds = []eventlog.Kind{eventlog.Measurement, eventlog.Failover, eventlog.Recovered, eventlog.Drill}

// RPOReport is `marsadm report --json`. docs/reference/CLI-JSON.md explains the keys.
type RPOReport struct {
	Node      string        `json:"node"`
	Since     time.Time     `json:"since"`
	Time      time.Time     `json:"time"`
	Silent    []string      `json:"silent_nodes"` // their newest events may be missing
	Resources []RPOResource `json:"resources"`
}

// RPOResource is the report on one resource.
type RPOResource struct {
	Resource string    `json:"resource"`
	From     time.Time `json:"from"`
	Until    time.Time `json:"until"`

	Target       float64   `json:"target_seconds"`
	OtherTargets []float64 `json:"earlier_targets_seconds"`

	Worst       *float64   `json:"worst_seconds"`
	WorstBefore *time.Time `json:"worst_before"`
	P99         *float64   `json:"p99_seconds"`

	WithinRatio float64 `json:"within_target_ratio"`
	Within      float64 `json:"within_target_seconds"`
	Outside     float64 `json:"outside_target_seconds"`
	Unknown     float64 `json:"unknown_seconds"`
	NoStandby   float64 `json:"no_standby_seconds"`
	NoCopy      float64 `json:"no_copy_seconds"`

	Failovers    []RPOFailover           `json:"failovers"`
	Drill        *RPOTest                `json:"last_drill"`
	Verify       status.Fact             `json:"verify"`
	ArchiveCheck *RPOTest                `json:"last_archive_check"`
	Timelines    []status.TimelineReport `json:"timelines"`
	Archives     []status.ArchiveReport  `json:"archives"`

	period trend.RPOPeriod
}

// RPOFailover is a change of the primary after a failure.
type RPOFailover struct {
	Time        time.Time `json:"time"`
	From        string    `json:"from"`
	To          string    `json:"to"`
	Automatic   bool      `json:"automatic"`
	Cause       string    `json:"cause"`
	LossSeconds *float64  `json:"loss_seconds"`
	LossBytes   *int64    `json:"loss_bytes"`
	RTO         *float64  `json:"rto_seconds"`
}

// RPOTest is a drill, or a check of an archive.
type RPOTest struct {
	Time     time.Time `json:"time"`
	Host     string    `json:"host"`
	Passed   bool      `json:"passed"`
	Seconds  float64   `json:"duration_seconds"`
	ReadData *bool     `json:"read_data,omitempty"` // only of a check
}

// rpoSource is what a report is made of.
type rpoSource struct {
	Node       string
	Since, Now time.Time
	Summary    *status.Summary
	Events     []eventlog.Event              // of Kinds, of any age
	Target     func(resource string) float64 // the present RPO target in seconds
}

// newRPOReport returns the report on the resources of the summary.
func newRPOReport(src rpoSource) *RPOReport {
	r := &RPOReport{Node: src.Node, Since: src.Since.Round(time.Second), Time: src.Now.Round(time.Second), Silent: []string{},
		Resources: []RPOResource{}}
	for _, n := range src.Summary.Nodes {
		if n.State != "alive" && n.Host != src.Node {
			r.Silent = append(r.Silent, n.Host)
		}
	}
	history := trend.NewRPOHistory(src.Events, src.Now)
	named := lists.Filter(src.Events, func(e eventlog.Event) bool { return len(e.Resources) > 0 })
	for _, sum := range src.Summary.Resources {
		res := RPOResource{Resource: sum.Resource, Target: src.Target(sum.Resource), Verify: sum.Safety.Verify,
			Timelines: append([]status.TimelineReport{}, sum.Timelines...), Archives: append([]status.ArchiveReport{}, sum.Archives...),
			period: history.Period(sum.Resource, sum.ServingPrimary(), src.Since, src.Now)}
		res.addFigures(src.Now.Location())
		own := lists.Filter(named, func(e eventlog.Event) bool { return e.Concerns(sum.Resource) })
		res.addEvents(own, src)
		res.addRehearsal(sum.Rehearsals, src.Now)
		r.Resources = append(r.Resources, res)
	}
	return r
}

func (r *RPOResource) addFigures(zone *time.Location) {
	f := r.period.Figures()
	r.From, r.Until = r.period.From.Round(time.Second).In(zone), r.period.Until.Round(time.Second).In(zone)
	r.Within, r.Outside, r.Unknown = *wording.Seconds(f.Within), *wording.Seconds(f.Outside), *wording.Seconds(f.Unknown)
	r.NoStandby, r.NoCopy = *wording.Seconds(f.NoStandby), *wording.Seconds(f.NoCopy)
	if r.Within > 0 {
		r.WithinRatio = math.Floor(1e6*(r.Within/(r.Within+r.Outside+r.Unknown))) / 1e6
	}
	if f.Measured {
		r.Worst, r.WorstBefore = wording.Seconds(f.Worst), new(f.WorstEnd.Round(time.Second).In(zone))
	}
	if f.HasP99 {
		r.P99 = wording.Seconds(f.P99)
	}
	r.OtherTargets = []float64{}
	for _, target := range f.Targets {
		if seconds := *wording.Seconds(target); math.Abs(seconds-r.Target) > 0.001 && !slices.Contains(r.OtherTargets, seconds) {
			r.OtherTargets = append(r.OtherTargets, seconds)
		}
	}
}

// addEvents adds the failovers of the period, and the last tests of any age. Those of a deleted resource with the same
// name do not count.
func (r *RPOResource) addEvents(events []eventlog.Event, src rpoSource) {
	events = lists.Filter(events, func(e eventlog.Event) bool { return !e.ClusterTime().Before(r.period.Created) })
	timeOf := func(e eventlog.Event) time.Time { return e.ClusterTime().Round(time.Second).In(src.Now.Location()) }
	r.Failovers = []RPOFailover{}
	for _, e := range eventlog.Failovers(events) {
		if f := e.Failover; !e.ClusterTime().Before(src.Since) {
			r.Failovers = append(r.Failovers, RPOFailover{timeOf(e), f.From, f.To, f.Automatic, f.Cause, f.LossSeconds, f.LossBytes, f.RTO})
		}
	}
	for _, e := range events {
		test := &RPOTest{Time: timeOf(e), Host: e.Node, Passed: e.Result == eventlog.Succeeded, Seconds: e.Seconds}
		if isCheck, readData := ops.IsArchiveCheck(e); isCheck {
			test.ReadData = &readData
			r.ArchiveCheck = test
		} else if e.Kind == eventlog.Drill && e.Result != eventlog.Interrupted {
			r.Drill = test
		}
	}
}

// addRehearsal takes the last drill from the links if the event log lacks it: versions before 0.7 wrote no events. A
// pass does not hide that the last drill of another member has failed.
func (r *RPOResource) addRehearsal(list []status.RehearsalReport, now time.Time) {
	if len(list) == 0 {
		return
	}
	const sameDrill = time.Minute // ages of links are not exact
	if last := testOf(list[0], now); r.Drill == nil || (last.Time.Sub(r.Drill.Time) > sameDrill && r.Drill.Host != last.Host) {
		r.Drill = last
	}
	isOpenFailure := func(other status.RehearsalReport) bool { return !other.Passed && other.Host != r.Drill.Host }
	if i := slices.IndexFunc(list, isOpenFailure); i >= 0 && r.Drill.Passed {
		r.Drill = testOf(list[i], now)
	}
}

func testOf(r status.RehearsalReport, now time.Time) *RPOTest {
	began := now.Add(-time.Duration((r.Age + r.Duration) * float64(time.Second))).Round(time.Second)
	return &RPOTest{Time: began, Host: r.Host, Passed: r.Passed, Seconds: r.Duration}
}
