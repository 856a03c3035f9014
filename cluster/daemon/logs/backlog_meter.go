package logs

import (
	"maps"
	"slices"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/cluster/model/space"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in backlog*.go measures on a primary how the backlog of each member changes, and publishes that for the
// forecast of package status. It counts bytes of log by the links of the members, so it works for those of any release.

// interval is the least time between two measurements.
const interval = 900 * time.Millisecond

// BacklogConfig has what a Meter needs of its node.
type BacklogConfig struct {
	Space        *BacklogSpace
	Reserves     space.Reserves
	WritebackAge time.Duration // for which replayed data can wait for the disk
}

// BacklogMeter measures the backlogs of one resource in the rounds of its worker. It implements replica.Part.
type BacklogMeter struct {
	replica.NopPart
	r         *replica.Replica
	cfg       BacklogConfig
	replayLag time.Duration // see ratesOf

	measured  time.Time
	end       logfile.Position // of the logs at that time
	written   int64            // see totals
	members   map[string]course
	published bool // links can exist
	grows     bool // Config.Space counts a growth
}

// NewBacklogMeter returns the BacklogMeter of a resource.
func NewBacklogMeter(r *replica.Replica, cfg BacklogConfig) *BacklogMeter {
	return &BacklogMeter{r: r, cfg: cfg, replayLag: longWindow/2 + 2*cfg.WritebackAge, published: true}
}

// Finish measures and publishes.
func (m *BacklogMeter) Finish(s *symlinktree.Snapshot, f *plan.Facts, _ message.Set) {
	logs := f.Mode == plan.ModeLogging && f.LogState != plan.LogBypassed
	if !logs || !m.r.Member() {
		m.Close()
		m.publish(s, nil)
		return
	}
	if time.Since(m.measured) < interval {
		return
	}
	h := history.Read(s, m.r.Res)
	m.measure(s, h)
	all := make(map[string]schema.BacklogRates)
	own := use{deletable: deletable(h, f.Logs)}
	for member, c := range m.members {
		rates, ok := ratesOf(c.totals, m.replayLag)
		if !ok {
			continue
		}
		own.growth = max(own.growth, rates.Growth())
		if f.Alive[member] { // status shows no forecast for an unreachable member
			all[member] = rates
		}
	}
	m.grows = own.growth > 0
	m.cfg.Space.set(m.r.Res, own)
	for member, rates := range all {
		if rates.Growth() > 0 {
			rates.FullIn = m.fullIn(f.Space)
			all[member] = rates
		}
	}
	m.publish(s, all)
}

// measure adds a sample for each member that the logs can bring up to date.
func (m *BacklogMeter) measure(s *symlinktree.Snapshot, h *history.History) {
	res := m.r.Res
	end := h.Newest(m.r.Node)
	before := m.members
	written, continues := m.distance(h, m.end, end)
	if !continues {
		before = nil
	}
	m.measured = time.Now()
	m.end = end
	m.written += written
	m.members = make(map[string]course)
	for _, member := range symlinktree.Members(s, res) {
		if member == m.r.Node || schema.GivenUp(s, res, member) {
			continue
		}
		fetched := failover.FetchedEnd(s, res, h, member)
		replayed, _ := h.Stands(member)
		if schema.ReplayDelay.Of(res, member).Get(s) > 0 {
			replayed = fetched // it stays behind on purpose
		}
		unfetched, canFetch := m.distance(h, fetched, end)
		unreplayed, canReplay := m.distance(h, replayed, end)
		if canFetch && canReplay {
			c := before[member]
			sample := totals{m.written, m.written - unfetched, m.written - unreplayed}
			c.add(m.measured, sample, readCursor(s, res, member), max(burstWindow, m.replayLag))
			m.members[member] = c
		}
	}
}

// distance returns the bytes of log from a position to the end. ok is false if the logs of this node do not lead there.
func (m *BacklogMeter) distance(h *history.History, from, end logfile.Position) (bytes int64, ok bool) {
	if from.Log.IsZero() || end.Log.IsZero() {
		return 0, false
	}
	parts, err := h.Since(m.r.Node, end.Log, from)
	if err != nil || history.HasGap(parts) {
		return 0, false
	}
	parts[0].To = end.Offset
	for _, p := range parts {
		bytes += max(0, p.To-p.From)
	}
	return bytes, true
}

// deletable returns the size of the logs that no member needs.
func deletable(h *history.History, logs []plan.LogFact) (bytes int64) {
	needs := history.NeededLogsOf(h)
	for _, l := range logs {
		if !needs.Has(l.Name) {
			bytes += l.Size
		}
	}
	return bytes
}

// fullIn is schema.BacklogRates.FullIn. The reserves and the emergency limit do not count as space.
func (m *BacklogMeter) fullIn(state space.State) int64 {
	free, total, err := m.r.FS.FreeSpace(m.r.Root)
	if err != nil {
		return 0
	}
	rest, all := m.cfg.Reserves.Rest(free, total)
	return m.cfg.Space.fullIn(rest - all/100*state.Limit)
}

// publish writes the links of these members, and deletes the others.
func (m *BacklogMeter) publish(s *symlinktree.Snapshot, all map[string]schema.BacklogRates) {
	if !m.published && len(all) == 0 {
		return
	}
	m.published = len(all) > 0
	for at, e := range schema.Backlog.Row.In(s.List(schema.StatusDir.Of(m.r.Res, m.r.Node).Path)) {
		if _, stays := all[at.Key]; !stays {
			m.r.Delete(e.Path)
		}
	}
	for _, member := range slices.Sorted(maps.Keys(all)) {
		m.r.Put(schema.Backlog.Of(m.r.Res, m.r.Node, member).To(all[member]))
	}
}

// Busy reports whether rates still have to fall to 0.
func (m *BacklogMeter) Busy() bool { return m.published || m.grows }

// Close forgets the measurements.
func (m *BacklogMeter) Close() {
	m.members = nil
	m.grows = false
	m.cfg.Space.set(m.r.Res, use{})
}
