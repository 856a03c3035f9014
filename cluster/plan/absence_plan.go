package plan

import (
	"fmt"
	"slices"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/logfile"
)

// The code in absence*.go keeps an absent member from filling the space for logs. It decides when a dirty bitmap
// replaces the logs that the member lacks. Package resync collects its facts and executes its actions. The
// design is in model/absence.

// The actions. None of them is a transition: clients, replay and rotation go on.
type (
	// RecordChanges extends the dirty bitmap to the writes of all logs from one on, and keeps it up to date.
	RecordChanges struct{ From logfile.Name }
	// EndChangeRecord deletes the exact dirty bitmap, which no member needs any more.
	EndChangeRecord struct{}
	// MeasureAbsence finds how many bytes have changed since the logs with these numbers, by member.
	MeasureAbsence map[string]int
	// JudgeAbsence publishes the verdict on a member. The zero value deletes it.
	JudgeAbsence struct {
		Member  string
		Verdict schema.OverdueCopy
	}
	// WatchAbsence names the members that are far behind. A plan without it names none.
	WatchAbsence struct {
		Routine
		Trailing []string // the dirty bitmap is kept for them
		Skipping []string // they can be reached, and a resync is their only or their shorter way
		Report   schema.TrailingMembers
	}
)

func (a RecordChanges) String() string { return "record changes from " + a.From.String() }
func (EndChangeRecord) String() string { return "end the record of changes" }
func (MeasureAbsence) String() string  { return "measure changes" }
func (a WatchAbsence) String() string {
	return fmt.Sprintf("watch %v crowding=%v", a.Trailing, a.Report.Crowding)
}
func (a JudgeAbsence) String() string {
	return fmt.Sprintf("judge %s given-up=%t outdated=%t", a.Member, a.Verdict.GivenUp, a.Verdict.Outdated)
}

// absencePlanner has what one plan knows.
type absencePlanner struct {
	*Decision
	record *AbsenceFacts
	others []peer
	leads  bool // this node is actual and designated primary
}

// newAbsencePlanner returns nil for a node that has no open replica, or does not know the other members yet.
func newAbsencePlanner(d *Decision) *absencePlanner {
	if d.Facts.Absence == nil || d.Facts.Closing || !d.Facts.Heard || !d.Self.Member || !d.Self.PosOK {
		return nil
	}
	return &absencePlanner{
		Decision: d,
		record:   d.Facts.Absence,
		others:   otherMembers(d),
		leads:    d.Facts.Mode == ModeLogging && d.Primary == d.Facts.Node,
	}
}

// planAbsence tracks changes for the members that are far behind, and stops keeping their logs when space runs out.
func planAbsence(d *Decision) {
	p := newAbsencePlanner(d)
	if p == nil {
		return
	}
	crowding := p.crowding()
	trailing := lists.Filter(p.others, func(m peer) bool { return slices.Contains(crowding, m) || p.trails(m) })
	p.steerRecord(trailing)
	ready := lists.Filter(crowding, p.isRecorded)
	watch := WatchAbsence{Trailing: names(trailing)}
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
func (p *absencePlanner) trails(m peer) bool {
	if m.givenUp || p.lacksIntactLog(m) {
		return true
	}
	lacksMuch := m.lacks > 0 && m.lacks >= min(member.FarBehind, p.Facts.Space.Free/2)
	fallsBack := m.slow && !m.delayed
	return lacksMuch && (m.absent || fallsBack || slices.Contains(p.record.Trailing, m.name))
}

// steerRecord extends the dirty bitmap to the member that is furthest behind, or deletes it.
func (p *absencePlanner) steerRecord(trailing []peer) {
	if p.record.Working {
		return
	}
	if lacking := lists.Filter(trailing, p.awaitsRecord); len(lacking) > 0 {
		last := slices.MinFunc(lacking, func(a, b peer) int { return a.base.Compare(b.base) })
		p.Emit(RecordChanges{From: last.base})
		return
	}
	needed := len(trailing) > 0 || slices.ContainsFunc(p.others, peer.mayNeedSync)
	inGap := p.Facts.LogState == LogBypassed || p.Facts.Step.Bypasses
	if p.record.GranulesFrom > 0 && !needed && !inGap {
		p.Emit(EndChangeRecord{})
	}
}

// covers reports whether a dirty bitmap that begins with the log of that number has all writes that a member lacks.
func covers(from int, m peer) bool { return 0 < from && from <= m.base.Seq }

// awaitsRecord reports whether the exact dirty bitmap has yet to be extended to a member. That is impossible if this
// disk was copied after the member had stopped: its resync then compares everything.
func (p *absencePlanner) awaitsRecord(m peer) bool {
	return covers(p.record.RegionsFrom, m) && !covers(p.record.GranulesFrom, m)
}

// isRecorded reports whether the logs of a member can add nothing to the dirty bitmap. After a failure it has whole
// regions.
func (p *absencePlanner) isRecorded(m peer) bool { return !p.awaitsRecord(m) || p.record.Failed }

// measure returns the known amounts of change for the members that have the choice between the log and a resync, or
// that queue for an automatic resync, and renews them.
func (p *absencePlanner) measure(trailing []peer) map[string]int64 {
	wanted := MeasureAbsence{}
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
	if due && !p.record.Working && !plans[RecordChanges](p.Decision) {
		p.Emit(wanted)
	}
	return known
}

// skips reports whether a member can begin a resync now, instead of replaying the logs that it lacks.
func (p *absencePlanner) skips(m peer, found schema.TrailingMembers) bool {
	changed, measured := found.Changed[m.name]
	shorter := measured && member.WaysBack{Log: m.lacks, Sync: changed}.SyncIsShorter()
	cannotReplay := m.kind == history.BeforeGap || pool.Outdated(p.Tree, p.Res, m.name)
	return shorter || (cannotReplay && !m.absent)
}

// minSkipped is the length, in bytes, from which on it pays to end a log before a resync.
const minSkipped = 1 << 20

// wantsRotation reports whether a primary has to begin a log for a resync, after which the member replays that whole
// log.
func wantsRotation(d *Decision) bool {
	record := d.Facts.Absence
	isLong := record != nil && record.Skipped.Log == d.Facts.Current && record.Skipped.Offset >= minSkipped
	return isLong || writesDamagedLog(d)
}
