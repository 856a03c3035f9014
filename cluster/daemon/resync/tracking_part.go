package resync

import (
	"context"
	"maps"
	"slices"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/cluster/model/space"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in tracking*.go keeps a dirty bitmap for members that are far behind, so that their logs can be deleted and
// a resync still copies only the changed blocks. It runs in the worker of a resource. Package plan decides, and
// model/absence has the design.

// TrackingConfig has the settings of the node that a Part needs.
type TrackingConfig struct {
	Reserves space.Reserves
	Scan     time.Duration   // the least time between two measurements
	Retry    replica.Backoff // after a failed job
}

// Tracking updates and measures the dirty bitmap of one resource. It implements replica.Part, and runs one job at a time,
// beside the transitions of the worker.
type Tracking struct {
	r   *replica.Replica
	cfg TrackingConfig

	job    *trackingJob // nil: none runs
	failed bool         // the last job has failed
	gauge  gauge

	watch    plan.WatchAbsence // of the last round
	planned  plan.WatchAbsence // of this round
	skipped  logfile.Position  // see plan.AbsenceFacts
	measured measurement
}

// NewTracking returns the Tracking of a resource.
func NewTracking(r *replica.Replica, cfg TrackingConfig) *Tracking { return &Tracking{r: r, cfg: cfg} }

// Prepare takes the result of a job that has ended.
func (c *Tracking) Prepare(*symlinktree.Snapshot) {
	c.planned = plan.WatchAbsence{}
	c.finishJob()
}

// Collect adds the facts for package plan while the disk is open.
func (c *Tracking) Collect(_ *symlinktree.Snapshot, f *plan.Facts) {
	eng := c.r.Engine()
	if eng == nil {
		return
	}
	facts := &plan.AbsenceFacts{
		Working:    c.job != nil || c.cfg.Retry.Reason() != "",
		Failed:     c.failed,
		Trailing:   c.watch.Trailing,
		Changed:    c.measured.changed,
		MeasureDue: c.measured.isDue(eng),
		Skipped:    c.skipped,
	}
	facts.RegionsFrom, facts.GranulesFrom = eng.Recorded()
	c.addSpace(facts, f.Space.Free)
	f.Absence = facts
}

// Execute carries out the actions of package plan.
func (c *Tracking) Execute(s *symlinktree.Snapshot, a plan.Action) (background replica.Transition, handled bool) {
	switch a := a.(type) {
	case plan.RecordChanges:
		c.start(a, func(ctx context.Context, eng *device.Engine) (func(), error) { return nil, c.extend(ctx, eng, a.From) })
	case plan.EndChangeRecord:
		c.start(a, func(_ context.Context, eng *device.Engine) (func(), error) { return nil, eng.ForgetGaps() })
	case plan.MeasureAbsence:
		c.start(a, func(_ context.Context, eng *device.Engine) (func(), error) { return c.measure(eng, a) })
	case plan.JudgeAbsence:
		c.publishVerdict(s, a)
	case plan.WatchAbsence:
		c.planned = a
	default:
		return nil, false
	}
	return nil, true
}

// publishVerdict writes the link durably, because the next round deletes logs by it.
func (c *Tracking) publishVerdict(s *symlinktree.Snapshot, a plan.JudgeAbsence) {
	link := schema.Overdue.Of(c.r.Res, a.Member)
	if a.Verdict == (schema.OverdueCopy{}) {
		c.r.Delete(link.Path)
		return
	}
	if err := c.r.Tree.SetDurable(link.To(a.Verdict)); err != nil {
		c.r.Log.Error("cannot write link", logkey.Path, link.Path, logkey.Err, err)
		return
	}
	if a.Verdict.GivenUp && !link.Get(s).GivenUp {
		cause := "space is running out"
		if a.Verdict.Outdated {
			cause = "one that it needs is deleted or damaged"
		}
		c.r.Log.Warn("keeping no more logs for "+a.Member+"; a resync will copy the changed blocks", logkey.Because, cause)
	}
	c.r.Wake()
}

// Finish remembers and publishes which members the plan has named.
func (c *Tracking) Finish(s *symlinktree.Snapshot, f *plan.Facts, _ message.Set) {
	if slices.ContainsFunc(c.planned.Skipping, func(m string) bool { return !slices.Contains(c.watch.Skipping, m) }) {
		c.skipped = logfile.Position{Log: f.Current, Offset: f.LogSize}
		c.r.Wake()
	}
	c.watch = c.planned
	report := c.watch.Report
	c.measured.changed = maps.Clone(report.Changed) // without the members that have caught up
	link := schema.Trailing.Of(c.r.Res, c.r.Node)
	switch {
	case len(report.Crowding) > 0 || len(report.Recorded) > 0 || len(report.Changed) > 0:
		c.r.Put(link.To(report))
	case link.Exists(s):
		c.r.Delete(link.Path)
	}
}

// Busy reports whether a job runs, or a measurement waits for its time.
func (c *Tracking) Busy() bool {
	return c.job != nil || (len(c.measured.changed) > 0 && time.Now().Before(c.measured.next))
}

// Close ends the running job.
func (c *Tracking) Close() {
	if c.job != nil {
		c.job.cancel()
		<-c.job.done
	}
}
