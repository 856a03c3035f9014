package trend

import (
	"cmp"
	"maps"
	"runtime"
	"slices"
	"time"

	"mars/cluster/model/membership"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/linux"
	"mars/symlinktree"
)

// longestStep is the most time that a step takes, unless marsd or its machine is frozen.
const longestStep = 30 * time.Second

// longestPause is the most time from one step to the next that counts as watched.
const longestPause = longestStep

// riskSampler samples the data at risk: with each check of a resource, and after each change of its links. The latter
// has a share of the processor of its own, because it costs a fraction of a check, and a late sample widens the peak.
// Its times are readings of the monotonic clock.
type riskSampler struct {
	meter   *RPOMeter
	notify  func(resource string, quiet, now time.Duration, risk status.DataAtRisk) // nil: only a primary samples
	uptime  func() time.Duration
	cpuTime func() time.Duration

	previous, now time.Duration            // the last two steps
	stale         map[string]time.Duration // by resource: the last step before a change that has no sample yet
	sampled       map[string]bool          // the resources whose last sample is known
	ids           map[string]int64         // of the resources that are measured
	cpuSpent      time.Duration
}

func newRiskSampler(src Source, clock func() time.Duration) *riskSampler {
	now := clock()
	meter := NewRPOMeter(linux.BootID(), now, eventlog.At(src.FS, src.Root, src.Node).Submit)
	return &riskSampler{meter: meter, notify: src.OnRisk, uptime: clock, cpuTime: threadTime, now: now,
		stale: make(map[string]time.Duration), sampled: make(map[string]bool), ids: make(map[string]int64)}
}

// begin begins a step, in which some resources, or all, may have changed.
func (s *riskSampler) begin(c *status.Context, changed map[string]bool, all bool) {
	s.previous, s.now = s.now, s.uptime()
	s.cpuSpent = max(0, s.cpuSpent-(s.now-s.previous)/cpuShare)
	if s.now-s.previous > longestPause {
		for res := range s.sampled {
			s.add(res, s.previous, status.DataAtRisk{}, status.DataAtRisk{})
		}
		all = true
	}
	names := slices.Collect(maps.Keys(changed))
	if all {
		names = slices.AppendSeq(status.ResourcesOf(c.Tree, c.Node), maps.Keys(s.sampled))
	}
	for _, res := range names {
		if res != "" {
			s.markStale(res)
		}
	}
}

func (s *riskSampler) markStale(res string) {
	if _, isStale := s.stale[res]; !isStale {
		s.stale[res] = s.previous
		s.meter.Changed(res, s.previous)
		s.meter.Changed(res+siteSuffix, s.previous)
	}
}

// sample takes a sample of the resource of the context, and dates it at the beginning of the step.
func (s *riskSampler) sample(c *status.Context) {
	isMember := status.IsMember(c.Tree, c.Res, c.Node)
	isBeingDeleted := schema.Deleting.Of(c.Resource()).Exists(c.Tree) // its copies go on purpose
	isPrimary := isMember && !isBeingDeleted && schema.DesignatedOrLast(c.Tree, c.Resource()) == c.Node
	s.markStale(c.Res)
	var risk, siteRisk status.DataAtRisk
	hasSites := false
	if isPrimary || (isMember && s.notify != nil) {
		risk = c.DataAtRisk()
	}
	if isPrimary {
		siteRisk, hasSites = c.SiteDataAtRisk()
	}
	id := schema.ResourceID.Of(c.Resource()).Get(c.Tree)
	hasEnded := !isPrimary || id != s.ids[c.Res] // a resource can be deleted and created between two samples
	if hasEnded {
		s.meter.End(c.Res, s.now)
		delete(s.ids, c.Res)
	}
	if hasEnded || !hasSites {
		s.meter.End(c.Res+siteSuffix, s.now)
	}
	if isPrimary && !isBeingCreated(c) {
		age := func() (time.Duration, bool) { return resourceAge(c) }
		s.meter.Begin(c.Res, s.now, age)
		if hasSites {
			s.meter.Begin(c.Res+siteSuffix, s.now, age)
		}
		s.ids[c.Res] = id
	}
	if s.uptime()-s.now > longestStep {
		return // the ages may include the time of the freeze, so the next step takes the sample again
	}
	s.add(c.Res, s.now, risk, siteRisk)
}

// isBeingCreated reports whether create-resource on this node has not written all links, so that resourceAge cannot
// date the resource yet.
func isBeingCreated(c *status.Context) bool {
	m, unfinished := membership.Beginning(c.Tree, c.Resource(), c.Node)
	return unfinished && m.Command == schema.CreateCommand
}

// resourceAge returns how long ago this node has created the resource of the context. The creation marks the place before
// the first log, whose number is higher if a deleted resource has had that name.
func resourceAge(c *status.Context) (age time.Duration, known bool) {
	r := c.Resource()
	before := max(0, schema.SkipCheck.Of(r, c.Node).Get(c.Tree).Seq-1)
	mark := schema.Version.Of(r, before, c.Node).Read(c.Tree)
	if mark.State != schema.Present || mark.V.Digest != symlinktree.ZeroDigest || mark.V.Origin != c.Node {
		return 0, false
	}
	age = max(0, c.Age(mark.Stamp))
	if id := schema.ResourceID.Of(r).Read(c.Tree); id.State == schema.Present {
		age = max(age, c.Age(id.Stamp)) // a resync after emergency mode can leave the same mark
	}
	return age, true
}

func (s *riskSampler) add(res string, now time.Duration, risk, siteRisk status.DataAtRisk) {
	s.markStale(res)
	s.meter.Add(res, now, RPOSample(risk))
	s.meter.Add(res+siteSuffix, now, RPOSample(siteRisk))
	if s.notify != nil && (risk.Known || s.sampled[res]) {
		s.notify(res, s.stale[res], now, risk)
	}
	delete(s.stale, res)
	delete(s.sampled, res)
	if risk.Known || siteRisk.Known {
		s.sampled[res] = true
	}
}

// finish samples the changed resources that the step has not checked, the longest waiting first, and writes what is due.
func (s *riskSampler) finish(c *status.Context) error {
	if len(s.stale) > 0 {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
	}
	byWait := func(a, b string) int { return cmp.Or(cmp.Compare(s.stale[a], s.stale[b]), cmp.Compare(a, b)) }
	for _, res := range slices.SortedFunc(maps.Keys(s.stale), byWait) {
		if s.cpuSpent > cpuBurst {
			break
		}
		begin := s.cpuTime()
		c.Res = res
		s.sample(c.InForce())
		s.cpuSpent += s.cpuTime() - begin
	}
	count := func() (nodes, resources int) { return len(status.Hosts(c.Tree)), len(status.Resources(c.Tree)) }
	return s.meter.Tick(s.now, c.Real, count)
}

// close writes what is left. wall is the present time.
func (s *riskSampler) close(wall time.Time) error {
	now := s.uptime()
	if now-s.now > longestPause {
		return s.meter.Close(s.now, wall.Add(s.now-now))
	}
	return s.meter.Close(now, wall)
}
