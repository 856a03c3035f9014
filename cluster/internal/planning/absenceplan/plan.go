// Package absenceplan keeps an absent member from filling the space for logs. It decides when a dirty bitmap replaces
// the logs that the member lacks. Package changetracking collects its facts and executes its actions. The design is in
// model/absence.
package absenceplan

import (
	"fmt"
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/model/absence"
	"mars/cluster/internal/model/pool"
	"mars/cluster/internal/planning"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/logfile"
)

// The actions. None of them is a transition: clients, replay and rotation go on.
type (
	// Record extends the dirty bitmap to the writes of all logs from one on, and keeps it up to date.
	Record struct{ From logfile.Name }
	// EndRecord deletes the exact dirty bitmap, which no member needs any more.
	EndRecord struct{}
	// Measure finds how many bytes have changed since the logs with these numbers, by member.
	Measure map[string]int
	// Judge publishes the verdict on a member. The zero value deletes it.
	Judge struct {
		Member  string
		Verdict schema.OverdueCopy
	}
	// Watch names the members that are far behind. A plan without it names none.
	Watch struct {
		planning.Routine
		Trailing []string // the dirty bitmap is kept for them
		Skipping []string // they can be reached, and a resync is their only or their shorter way
		Report   schema.TrailingMembers
	}
)

func (a Record) String() string  { return "record changes from " + a.From.String() }
func (EndRecord) String() string { return "end the record of changes" }
func (Measure) String() string   { return "measure changes" }
func (a Watch) String() string {
	return fmt.Sprintf("watch %v crowding=%v", a.Trailing, a.Report.Crowding)
}
func (a Judge) String() string {
	return fmt.Sprintf("judge %s given-up=%t outdated=%t", a.Member, a.Verdict.GivenUp, a.Verdict.Outdated)
}

// planner has what one plan knows.
type planner struct {
	*planning.Decision
	record *planning.AbsenceFacts
	others []peer
	leads  bool // this node is actual and designated primary
}

// newPlanner returns nil for a node that has no open replica, or does not know the other members yet.
func newPlanner(d *planning.Decision) *planner {
	if d.Parts.Absence == nil || d.Facts.Closing || !d.Facts.Heard || !d.Intent.Member || !d.Intent.PosOK {
		return nil
	}
	return &planner{
		Decision: d,
		record:   d.Parts.Absence,
		others:   otherMembers(d),
		leads:    d.Facts.Mode == planning.ModeLogging && d.Primary == d.Facts.Node,
	}
}

// Plan tracks changes for the members that are far behind, and stops keeping their logs when space runs out.
func Plan(d *planning.Decision) {
	p := newPlanner(d)
	if p == nil {
		return
	}
	crowding := p.crowding()
	trailing := lists.Filter(p.others, func(m peer) bool { return slices.Contains(crowding, m) || p.trails(m) })
	p.steerRecord(trailing)
	ready := lists.Filter(crowding, p.isRecorded)
	watch := Watch{Trailing: names(trailing)}
	if p.leads {
		p.judge(ready)
		watch.Report.Changed = p.measure(trailing)
		watch.Skipping = names(lists.Filter(p.others, func(m peer) bool { return p.skips(m, watch.Report) }))
	} else {
		watch.Report.Crowding = names(ready)
		watch.Report.Recorded = names(lists.Filter(trailing, p.isRecorded))
	}
	if len(watch.Trailing) > 0 || len(watch.Skipping) > 0 {
		d.Emit(watch)
	}
}

// trails reports whether changes are tracked for a member. That begins long before space runs out, because the logs
// that the member lacks have to be read first.
func (p *planner) trails(m peer) bool {
	if m.givenUp || p.lacksIntactLog(m) {
		return true
	}
	lacksMuch := m.lacks > 0 && m.lacks >= min(absence.FarBehind, p.Facts.Space.Free/2)
	fallsBack := m.slow && !m.delayed
	return lacksMuch && (m.absent || fallsBack || slices.Contains(p.record.Trailing, m.name))
}

// steerRecord extends the dirty bitmap to the member that is furthest behind, or deletes it.
func (p *planner) steerRecord(trailing []peer) {
	if p.record.Working {
		return
	}
	if lacking := lists.Filter(trailing, p.awaitsRecord); len(lacking) > 0 {
		last := slices.MinFunc(lacking, func(a, b peer) int { return a.base.Compare(b.base) })
		p.Emit(Record{From: last.base})
		return
	}
	needed := len(trailing) > 0 || slices.ContainsFunc(p.others, peer.mayNeedSync)
	inGap := p.Facts.LogState == planning.LogBypassed || p.Parts.Step.Bypasses
	if p.record.GranulesFrom > 0 && !needed && !inGap {
		p.Emit(EndRecord{})
	}
}

// covers reports whether a dirty bitmap that begins with the log of that number has all writes that a member lacks.
func covers(from int, m peer) bool { return 0 < from && from <= m.base.Seq }

// awaitsRecord reports whether the exact dirty bitmap has yet to be extended to a member. That is impossible if this
// disk was copied after the member had stopped: its resync then compares everything.
func (p *planner) awaitsRecord(m peer) bool {
	return covers(p.record.RegionsFrom, m) && !covers(p.record.GranulesFrom, m)
}

// isRecorded reports whether the logs of a member can add nothing to the dirty bitmap. After a failure it has whole
// regions.
func (p *planner) isRecorded(m peer) bool { return !p.awaitsRecord(m) || p.record.Failed }

// measure returns the known amounts of change for the members that have the choice between the log and a resync, or
// that queue for an automatic resync, and renews them.
func (p *planner) measure(trailing []peer) map[string]int64 {
	wanted := Measure{}
	known := map[string]int64{}
	for _, m := range trailing {
		hasChoice := m.reachable && !m.needsSync && !m.givenUp
		queues := m.givenUp && !m.absent && schema.ResyncQueued.Of(p.Res, m.name).Exists(p.Tree)
		if (!hasChoice && !queues) || !covers(p.record.GranulesFrom, m) {
			continue
		}
		wanted[m.name] = m.base.Seq
		if bytes, ok := p.record.Changed[m.name]; ok {
			known[m.name] = bytes
		}
	}
	due := len(known) < len(wanted) || (len(wanted) > 0 && p.record.MeasureDue)
	if due && !p.record.Working && !planning.Plans[Record](p.Decision) {
		p.Emit(wanted)
	}
	return known
}

// skips reports whether a member can begin a resync now, instead of replaying the logs that it lacks.
func (p *planner) skips(m peer, found schema.TrailingMembers) bool {
	changed, measured := found.Changed[m.name]
	shorter := measured && absence.Ways{Log: m.lacks, Sync: changed}.SyncIsShorter()
	cannotReplay := m.kind == history.BeforeGap || pool.Outdated(p.Tree, p.Res, m.name)
	return shorter || (cannotReplay && !m.absent)
}

// minSkipped is the length, in bytes, from which on it pays to end a log before a resync.
const minSkipped = 1 << 20

// WantsRotation reports whether a primary has to begin a log for a resync, after which the member replays that whole
// log.
func WantsRotation(d *planning.Decision) bool {
	record := d.Parts.Absence
	isLong := record != nil && record.Skipped.Log == d.Facts.Current && record.Skipped.Offset >= minSkipped
	return isLong || writesDamagedLog(d)
}
