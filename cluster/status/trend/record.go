package trend

import (
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/linux"
	"mars/internal/sys/lists"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// pollInterval is how often a Recorder looks for changed links. If only heartbeats have changed, that costs next to
// nothing.
const pollInterval = time.Second

// How often a resource is checked if none of its links changes: its report can change with time alone.
const (
	busyInterval = time.Minute      // it is written to, a replica is behind, or a problem lasts
	idleInterval = 10 * time.Minute // otherwise
)

// Checks may use one part in cpuShare of the processor time, and cpuBurst at once. If many resources change all the
// time, each is checked more rarely, down to busyInterval. Checks that confirm a change do not wait.
const (
	cpuShare = 100
	cpuBurst = 500 * time.Millisecond
)

// Source provides a Recorder with reports.
type Source struct {
	FS   vfs.FS
	Root string
	Node string
	// Context returns the present state as seen by this node.
	Context func() *status.Context
	// Since returns the links that have changed after seq; see symlinktree.Tree.Since.
	Since func(seq uint64) (list []symlinktree.Entry, next uint64, ok bool)
	// OnRisk gets each sample of the data at risk, also of resources whose primary is another node. The previous sample
	// has held until the time quiet. Both times are readings of the monotonic clock. It can be nil.
	OnRisk func(resource string, quiet, now time.Duration, risk status.DataAtRisk)
}

// Recorder checks the resources of a node and records changes.
type Recorder struct {
	src       Source
	w         *Writer
	o         *observer
	queue     *eventlog.Queue
	risk      *riskSampler
	seq       uint64
	silent    string               // unreachable hosts at the last check
	schedules map[string]*schedule // by resource; "" is the node as a whole
	due       time.Time            // next check if no link changes
	budgetAt  time.Time            // when cpuSpent was last reduced
	cpuSpent  time.Duration        // processor time used beyond the share
	cpuTime   func() time.Duration // threadTime, except in tests
}

// schedule tells when a resource was checked, and when it has to be checked again.
type schedule struct {
	last      time.Time
	next      time.Time // next check if no link changes
	confirmAt time.Time // a check at this time confirms a change; zero: none is waiting
	recorded  time.Time // when samples were last recorded
}

// NewRecorder opens the file of the node.
func NewRecorder(src Source) (*Recorder, error) {
	w, t, err := Open(src.FS, src.Root, src.Node)
	if err != nil {
		return nil, err
	}
	return &Recorder{cpuTime: threadTime, src: src, w: w, o: newObserver(t), queue: eventlog.NewQueue(time.Now), risk: newRiskSampler(src, linux.Uptime),
		schedules: make(map[string]*schedule)}, nil
}

// Run records until ctx ends. It calls failed with each new error. A full file system only causes gaps.
func (r *Recorder) Run(ctx context.Context, failed func(error)) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for reported := ""; ; {
		if wait.For(ctx, tick.C) != nil {
			if err := r.Close(); err != nil {
				failed(err)
			}
			return
		}
		text := ""
		if err := r.Step(); err != nil {
			text = err.Error()
			if text != reported {
				failed(err)
			}
		}
		reported = text
	}
}

// Step records the events since the last call. It records samples only at the interval of the constant Step.
func (r *Recorder) Step() error {
	list, next, ok := r.src.Since(r.seq) // read before the snapshot, so that no change is missed
	r.seq = next
	c := r.src.Context()
	all, changed := r.silenceChanged(c), changedResources(list)
	r.risk.begin(c, changed, all || !ok)
	err := r.checkDue(c, changed, ok, all)
	return errors.Join(err, r.risk.finish(c), r.queue.Flush(eventlog.At(r.src.FS, r.src.Root, r.src.Node)))
}

// checkDue checks the resources that are due. ok is false if it is unknown which ones have changed.
func (r *Recorder) checkDue(c *status.Context, changed map[string]bool, ok, all bool) error {
	now := c.Real
	if !all && ok && len(changed) == 0 && now.Before(r.due) && r.due.Sub(now) <= Step { // a later time means that the clock was set back
		return nil
	}
	names := append([]string{""}, status.ResourcesOf(c.Tree, c.Node)...)
	current := make(map[Series]Sample)
	var events []Event
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for _, res := range r.dueResources(names, changed, !ok, all, now) {
		l, begin := r.schedules[res], r.cpuTime()
		if r.cpuSpent > cpuBurst && now.Sub(l.last) < busyInterval && !all && !l.hasToConfirm(now) {
			continue // it is checked in the next step
		}
		l.last = now
		samples, happened := r.check(c, res, l)
		maps.Copy(current, samples)
		events = append(events, happened...)
		r.cpuSpent = min(r.cpuSpent+r.cpuTime()-begin, 2*cpuBurst)
	}
	r.due = now.Add(Step)
	for _, l := range r.schedules {
		if l.next.Before(r.due) {
			r.due = l.next
		}
	}
	events = append(events, r.endRemoved(c, names, current)...)
	r.queue.Record(r.o.forEventLog(events)...)
	return r.w.Append(now, current, slices.DeleteFunc(events, onlyInEventLog))
}

// dueResources returns the resources that have to be checked, the one with the oldest check first.
func (r *Recorder) dueResources(names []string, changed map[string]bool, unknown, all bool, now time.Time) (due []string) {
	r.cpuSpent = max(0, r.cpuSpent-now.Sub(r.budgetAt)/cpuShare)
	r.budgetAt = now
	for _, res := range names {
		l := r.schedules[res]
		if l == nil {
			l = new(schedule)
			r.schedules[res] = l
		}
		if changed[res] || unknown {
			l.next = now
		}
		if all || !now.Before(l.next) || l.next.Sub(now) > idleInterval {
			due = append(due, res)
		}
	}
	slices.SortStableFunc(due, func(a, b string) int { return r.schedules[a].last.Compare(r.schedules[b].last) })
	return due
}

func (l *schedule) hasToConfirm(now time.Time) bool {
	return !l.confirmAt.IsZero() && !now.Before(l.confirmAt)
}

// threadTime returns the processor time of this thread.
func threadTime() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}

// check checks one resource, or the node. It returns samples only at the interval of the constant Step.
func (r *Recorder) check(c *status.Context, res string, l *schedule) (map[Series]Sample, []Event) {
	now := c.Real
	c.Res = res
	c.InForce()
	defer func() {
		l.confirmAt = r.o.nextConfirmation(res)
		if !l.confirmAt.IsZero() && l.confirmAt.Before(l.next) {
			l.next = l.confirmAt
		}
	}()
	if res == "" {
		l.next = now.Add(Step)
		return nil, r.o.problems("", c.NodeFindings(c.NodeReport()), c.OutcomeOf, now)
	}
	report := c.Report(c.Node)
	findings := c.Findings(report)
	r.risk.sample(c)
	samples, events := r.o.observe(report, c.MemberSummaries(report), findings, c.OutcomeOf, now)
	l.next = now.Add(pauseAfter(samples, findings))
	if again := l.recorded.Add(Step); now.Before(again) && again.Sub(now) <= Step {
		if again.Before(l.next) {
			l.next = again
		}
		return nil, events
	}
	l.recorded = now
	return samples, events
}

// changedResources returns the resources of which a link has changed; "" stands for the node. Heartbeats do not count.
func changedResources(list []symlinktree.Entry) map[string]bool {
	out := make(map[string]bool)
	for _, e := range list {
		if at := schema.Find(e.Path); at.Row != schema.Time.Row {
			out[string(at.Res)] = true
		}
	}
	return out
}

// silenceChanged reports whether a host has become unreachable or has come back. That concerns all resources.
func (r *Recorder) silenceChanged(c *status.Context) bool {
	silent := lists.Filter(status.Hosts(c.Tree), func(h string) bool { return c.Silent(h) })
	was := r.silent
	r.silent = strings.Join(silent, " ")
	return r.silent != was
}

func pauseAfter(samples map[Series]Sample, findings []status.Finding) time.Duration {
	for _, s := range samples {
		if s != (Sample{Time: s.Time, Known: true}) {
			return busyInterval
		}
	}
	if len(status.Problems(findings)) > 0 {
		return busyInterval
	}
	return idleInterval
}

// endRemoved ends the series and the conditions of resources that this node does not have any more.
func (r *Recorder) endRemoved(c *status.Context, names []string, current map[Series]Sample) []Event {
	now := c.Real
	here := make(map[string]bool, len(names))
	for _, res := range names {
		here[res] = true
	}
	maps.DeleteFunc(r.schedules, func(res string, _ *schedule) bool { return !here[res] })
	for s, p := range r.w.last {
		if p.known && !here[s.Resource] {
			current[s] = Sample{Time: now}
			delete(r.o.last, s)
		}
	}
	return r.o.endProblems(c.Node, here, c.OutcomeOf, now)
}

// Close writes what is left, and closes the file of a recorder that does not run.
func (r *Recorder) Close() error { return errors.Join(r.risk.close(time.Now()), r.w.Close()) }
