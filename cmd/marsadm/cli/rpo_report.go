package cli

import (
	"math"
	"slices"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
)

// The code in rpo*.go puts together what marsadm report shows: how well each resource has kept its RPO, what its
// failovers have cost, and when its recovery was last tested. It reads the event log and the summary of status, and
// measures nothing itself.

// rpoEventKinds are the kinds of the events that newRPOReport needs. Commands have the names of deleted resources.
var rpoEventKinds = slices.Concat(eventlog.FailoverKinds,
	[]eventlog.Kind{eventlog.Measurement, eventlog.Drill, eventlog.Command, eventlog.Gap})

// RPOReport is `marsadm report --json`. docs/reference/CLI-JSON.md explains the keys.
type RPOReport struct {
	Node      string        `json:"node"`
	Since     time.Time     `json:"since"`
	Until     time.Time     `json:"until"`
	Time      time.Time     `json:"time"`
	Silent    []string      `json:"silent_nodes"`    // their newest events may be missing
	WithGaps  []string      `json:"nodes_with_gaps"` // some of their events of the period may be missing
	Resources []RPOResource `json:"resources"`       // the deleted ones last
}

// RPOResource is the report on one resource.
type RPOResource struct {
	Resource string    `json:"resource"`
	From     time.Time `json:"from"`
	Until    time.Time `json:"until"`

	Deleted   bool       `json:"deleted"`
	DeletedAt *time.Time `json:"deleted_at,omitempty"` // nil: no command is recorded

	RPOFigures
	Site *RPOFigures `json:"site_loss,omitempty"` // for the loss of the whole site of the primary

	RTOTarget    *float64                `json:"rto_target_seconds"`
	Failovers    []RPOFailover           `json:"failovers"`
	Drills       []RPODrill              `json:"drills"`
	Drill        *RPOTest                `json:"last_drill"`
	Verify       status.Fact             `json:"verify"`
	ArchiveCheck *RPOTest                `json:"last_archive_check"`
	Timelines    []status.TimelineReport `json:"timelines"`
	Archives     []status.ArchiveReport  `json:"archives"`

	period trend.RPOPeriod
}

// RPOFigures sum up the data at risk of a period.
type RPOFigures struct {
	Target       float64   `json:"target_seconds"`
	OtherTargets []float64 `json:"earlier_targets_seconds"`

	Worst       *float64   `json:"worst_seconds"`
	WorstBefore *time.Time `json:"worst_before"`
	P99         *float64   `json:"p99_seconds"`

	WithinRatio float64 `json:"within_target_ratio"`
	Within      float64 `json:"within_target_seconds"`
	Outside     float64 `json:"outside_target_seconds"`
	Unknown     float64 `json:"unknown_seconds"`
	Unprotected float64 `json:"not_yet_protected_seconds"`
	NoStandby   float64 `json:"no_standby_seconds"`
	NoCopy      float64 `json:"no_copy_seconds"`

	targets []float64 // of the period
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

	Measured bool  `json:"loss_measured"` // by the old primary; otherwise the loss is an estimate
	RTOMet   *bool `json:"rto_met"`       // nil: there is no target, or the RTO is unknown
}

// RPODrill is a drill of the period.
type RPODrill struct {
	Time    time.Time       `json:"time"`
	Host    string          `json:"host"`
	Result  eventlog.Result `json:"result"`
	Seconds float64         `json:"duration_seconds"`
	Tested  string          `json:"tested"` // empty: it is not recorded
	Text    string          `json:"text"`   // of its event, with the cause of a failure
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
	Node    string
	Period  period // with both limits
	Now     time.Time
	Summary *status.Summary
	Events  []eventlog.Event                      // of rpoEventKinds, of any age
	Context func(resource string) *status.Context // for the present settings
	Covers  func(resource string) bool            // the user has asked for that name
}

// shown returns a time as the report has it.
func (src rpoSource) shown(t time.Time) time.Time { return t.Round(time.Second).In(src.Now.Location()) }

// precedes reports whether the period ends before an event. One that ends now has the events of clocks that are ahead.
func (src rpoSource) precedes(e eventlog.Event) bool {
	return src.Period.To.Before(src.Now) && !e.ClusterTime().Before(src.Period.To)
}

func (src rpoSource) includes(e eventlog.Event) bool {
	return !e.ClusterTime().Before(src.Period.From) && !src.precedes(e)
}

// newRPOReport returns the report on the resources that have existed in the period.
func newRPOReport(src rpoSource) *RPOReport {
	r := &RPOReport{Node: src.Node, Since: src.shown(src.Period.From), Until: src.shown(src.Period.To), Time: src.shown(src.Now),
		Silent: []string{}, WithGaps: nodesWithGaps(src), Resources: []RPOResource{}}
	for _, n := range src.Summary.Nodes {
		if n.State != "alive" && n.Host != src.Node {
			r.Silent = append(r.Silent, n.Host)
		}
	}
	var deleted []RPOResource
	for _, life := range resourceLives(src) {
		switch {
		case !life.overlaps(src.Period):
		case life.summary != nil:
			r.Resources = append(r.Resources, presentResource(life, src))
		default:
			deleted = append(deleted, deletedResource(life, src))
		}
	}
	r.Resources = append(r.Resources, deleted...)
	return r
}

// nodesWithGaps returns the nodes that may have lost events of the period.
func nodesWithGaps(src rpoSource) []string {
	nodes := []string{}
	for _, e := range src.Events {
		overlaps := e.Gap != nil && e.Gap.To.After(src.Period.From) && e.Gap.From.Before(src.Period.To)
		if overlaps && !slices.Contains(nodes, e.Node) {
			nodes = append(nodes, e.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

func presentResource(life resourceLife, src rpoSource) RPOResource {
	sum, c := life.summary, src.Context(life.name)
	r := RPOResource{Resource: life.name, Verify: sum.Safety.Verify,
		Timelines: append([]status.TimelineReport{}, sum.Timelines...), Archives: append([]status.ArchiveReport{}, sum.Archives...)}
	r.addFigures(life.RPOLife, sum.ServingPrimary(), src.Period, src)
	r.setTarget(c.DataAtRisk().Target)
	if risk, applies := c.SiteDataAtRisk(); applies && r.Site != nil {
		r.Site.setTarget(risk.Target)
	}
	if seconds := schema.RTO.Of(c.Resource()).Get(c.Tree); seconds > 0 {
		r.RTOTarget = new(float64(seconds))
	}
	r.addEvents(life.events, src)
	if src.Period.To.Equal(src.Now) {
		r.addRehearsal(sum.Rehearsals, src.Now)
	}
	return r
}

func deletedResource(life resourceLife, src rpoSource) RPOResource {
	r := RPOResource{Resource: life.name, Deleted: true, Timelines: []status.TimelineReport{}, Archives: []status.ArchiveReport{},
		Verify: status.Fact{State: status.FactNone, Text: "deleted", Detail: "the resource was deleted"}}
	if at := life.deletedAt(); !at.IsZero() {
		r.DeletedAt = new(src.shown(at))
	}
	existed := src.Period
	if end := life.end(); end.Before(existed.To) {
		existed.To = end
	}
	r.addFigures(life.RPOLife, "", existed, src)
	r.addEvents(life.events, src)
	return r
}

func (r *RPOResource) addFigures(life trend.RPOLife, primary string, p period, src rpoSource) {
	r.RPOFigures, r.period = figuresOf(life, primary, p, src)
	r.From, r.Until = src.shown(r.period.From), src.shown(r.period.Until)
	if site, ok := life.Site(); ok {
		figures, _ := figuresOf(site, primary, p, src)
		r.Site = &figures
	}
}

// figuresOf sums up a period. The target is that of the last record.
func figuresOf(life trend.RPOLife, primary string, p period, src rpoSource) (r RPOFigures, covered trend.RPOPeriod) {
	covered = life.Period(primary, p.From, p.To)
	f := covered.Figures()
	r.Within, r.Outside, r.Unknown = *wording.Seconds(f.Within), *wording.Seconds(f.Outside), *wording.Seconds(f.Unknown)
	r.NoStandby, r.NoCopy, r.Unprotected = *wording.Seconds(f.NoStandby), *wording.Seconds(f.NoCopy), *wording.Seconds(f.Unprotected)
	if r.Within > 0 {
		r.WithinRatio = math.Floor(1e6*(r.Within/r.judged())) / 1e6
	}
	if f.Measured {
		r.Worst, r.WorstBefore = wording.Seconds(f.Worst), new(src.shown(f.WorstEnd))
	}
	if f.HasP99 {
		r.P99 = wording.Seconds(f.P99)
	}
	r.targets = lists.Map(f.Targets, time.Duration.Seconds)
	_, last := life.Last()
	r.setTarget(last.Seconds())
	return r, covered
}

// judged returns the seconds of the period after the first complete copy.
func (r RPOFigures) judged() float64 { return r.Within + r.Outside + r.Unknown }

// setTarget sets the present target, and lists the other ones of the period.
func (r *RPOFigures) setTarget(seconds float64) {
	r.Target = seconds
	r.OtherTargets = []float64{}
	for _, target := range r.targets {
		if math.Abs(target-seconds) > 0.001 && !slices.Contains(r.OtherTargets, target) {
			r.OtherTargets = append(r.OtherTargets, target)
		}
	}
}

// addEvents adds the failovers and the drills of the period, and the last tests before its end.
func (r *RPOResource) addEvents(events []eventlog.Event, src rpoSource) {
	timeOf := func(e eventlog.Event) time.Time { return src.shown(e.ClusterTime()) }
	r.Failovers = []RPOFailover{}
	for _, e := range eventlog.Failovers(events) { // an event after the period can complete one
		if src.includes(e) {
			r.Failovers = append(r.Failovers, r.failoverOf(e.Failover, timeOf(e)))
		}
	}
	r.Drills = []RPODrill{}
	for _, e := range events {
		if e.Kind == eventlog.Drill && src.includes(e) {
			r.Drills = append(r.Drills, RPODrill{timeOf(e), e.Node, e.Result, e.Seconds, e.Tested, e.Text})
		}
	}
	events = lists.Filter(events, func(e eventlog.Event) bool { return !src.precedes(e) })
	for _, e := range events {
		test := &RPOTest{Time: timeOf(e), Host: e.Node, Passed: e.Result == eventlog.Succeeded, Seconds: e.Seconds}
		if isCheck, readData := ops.IsArchiveCheck(e); isCheck {
			test.ReadData = &readData
			r.ArchiveCheck = test
		} else if e.Kind == eventlog.Drill && e.Result != eventlog.Interrupted && !e.AfterFailedDrill {
			r.Drill = test
		}
	}
}

func (r *RPOResource) failoverOf(c *eventlog.RoleChange, at time.Time) RPOFailover {
	f := RPOFailover{Time: at, From: c.From, To: c.To, Automatic: c.Automatic, Cause: c.Cause,
		LossSeconds: c.LossSeconds, LossBytes: c.LossBytes, Measured: c.Measured, RTO: c.RTO}
	if r.RTOTarget != nil && f.RTO != nil {
		f.RTOMet = new(*f.RTO <= *r.RTOTarget)
	}
	return f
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
