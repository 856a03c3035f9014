// Package loss tells which data would exist on no member after a step that deletes or overwrites replicas, so that
// commands can refuse such a step. It has no I/O, and knows only what the members have published. Writes that only one
// log has are counted by package history.
package loss

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/trust"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Kind is a kind of data. Kinds can be combined with |.
type Kind int

// The kinds.
const (
	Volumes     Kind = 1 << iota
	RightBlocks      // ranges in which a scrub has found all remaining copies wrong
	TiedBlocks       // ranges in which the copies differ without a majority
	Snapshots
	RecoveryWindow // recovery points and named restore points
	Retention      // no member keeps or archives future recovery points
	KeptSectors    // the sectors that a repair without a majority has overwritten
	BadBlocks      // the blocks that all remaining copies have lost

	// OutnumberedBlocks can be right, although most copies differ. They do not stop a move, so Everything lacks them.
	OutnumberedBlocks

	// Only Resync counts these.
	Writes          // writes that only the log or the disk of one member has
	ConsistentState // the state with which a member could be promoted during its resync

	Blocks     = RightBlocks | TiedBlocks | BadBlocks
	Content    = Volumes | Blocks
	Everything = Content | Snapshots | RecoveryWindow | Retention | KeptSectors
)

// Step destroys some kinds of data on some members.
type Step struct {
	Hosts    []string
	Destroys Kind
}

// Replacement returns the step by which a move removes the old replica. The new one has all volumes by then, and gets
// the retention. It also gets the snapshots and the recovery window, unless their transfer is impossible or has failed.
func Replacement(t symlinktree.Reader, r symlinktree.Resource, by schema.PlacedReplica) Step {
	step := Step{[]string{by.Replaces}, Blocks}
	if CheckTransfer(t, r, by) != nil || schema.TransferTo(t, r, by).Phase == schema.TransferFailed {
		step.Destroys |= Snapshots | RecoveryWindow
	}
	return step
}

// CheckTransfer returns why a new replica cannot get the snapshots and the recovery window of the old one.
func CheckTransfer(t symlinktree.Reader, r symlinktree.Resource, to schema.PlacedReplica) error {
	if !trust.MaySupply(t, r, to.Replaces) {
		return fmt.Errorf("%s is a backup node, and no member has it among its preferred sources", to.Replaces)
	}
	return nil
}

// Item is one thing that a step loses.
type Item struct {
	Kind Kind
	Text string // a noun phrase
}

// Account lists what a step loses.
type Account []Item

// Has reports whether the account has an item of one of the kinds.
func (a Account) Has(kinds Kind) bool {
	return slices.ContainsFunc(a, func(i Item) bool { return i.Kind&kinds != 0 })
}

func (a Account) String() string {
	return strings.Join(lists.Map(a, func(item Item) string { return item.Text }), "; ")
}

// Of returns what would exist on no member of a resource after a step.
func Of(t symlinktree.Reader, r symlinktree.Resource, step Step, now time.Time) Account {
	x := counter{t: t, r: r, step: step, now: now}
	for _, m := range symlinktree.Members(t, r) {
		if slices.Contains(step.Hosts, m) {
			x.gone = append(x.gone, m)
		} else {
			x.rest = append(x.rest, m)
		}
	}
	x.volumes()
	for _, m := range x.gone {
		x.blocks(m)
		x.outnumbered(m)
		x.badBlocks(m)
		x.snapshots(m)
		x.window(m)
		if token, kept := schema.RepairKept.Of(r, m).Lookup(t); kept {
			x.add(KeptSectors, "the sectors that %s keeps of the repair %s", m, token)
		}
	}
	x.restorePoints()
	if len(x.rest) > 0 && x.onlyGone(x.retains) {
		x.add(Retention, "the only retention")
	}
	x.archives()
	return x.account
}

// counter is one call of Of.
type counter struct {
	t          symlinktree.Reader
	r          symlinktree.Resource
	step       Step
	now        time.Time
	gone, rest []string // the members that the step affects, and the others
	account    Account
}

func (x *counter) add(kind Kind, format string, args ...any) {
	if x.step.Destroys&kind != 0 {
		x.account = append(x.account, Item{kind, fmt.Sprintf(format, args...)})
	}
}

// onlyGone reports whether a member that the step affects has something, and no other one.
func (x *counter) onlyGone(has func(member string) bool) bool {
	return slices.ContainsFunc(x.gone, has) && !slices.ContainsFunc(x.rest, has)
}

// hasCopied reports whether a member has copied the resource beyond an address.
func (x *counter) hasCopied(m string, addr int64) bool {
	state := member.Read(x.t, x.r, m)
	hasAll := state.Disk() != member.Copying && state.Copied() > addr
	return hasAll || state.ConsistentSize() > addr
}

func (x *counter) volumes() {
	for _, v := range schema.Layout.Of(x.r).Get(x.t).Volumes() {
		if x.onlyGone(func(m string) bool { return x.hasCopied(m, v.Start) }) && !x.archived(x.hasAllWrites) {
			x.add(Volumes, "the data of %s (%d bytes)%s", volume.DeviceName(x.r, v.Name), v.Size, x.newestArchived())
		}
	}
}

// blocks looks for a range in which m is not known to be wrong, and each remaining copy has a defect.
func (x *counter) blocks(m string) {
	verdicts := verifystate.Verdicts(x.t, x.r, slices.Concat(x.gone, x.rest))
	for _, other := range x.rest {
		for _, span := range verdicts[other].Defect.Spans {
			sound := func(m string) bool { return x.hasCopied(m, span.Off) && !verifystate.Touches(verdicts[m].Defect, span) }
			onlyLost := !verifystate.HasWrongContent(verdicts[other]) && member.BadBlocksOf(x.t, x.r, other).First.Overlaps(span)
			isTie := verdicts[other].Defect.Kind == schema.DefectTie // a copy without a defect was not compared then
			switch {
			case onlyLost: // badBlocks counts it
			case (!isTie && slices.ContainsFunc(x.rest, sound)) || !schema.Layout.Of(x.r).Get(x.t).HasVolumeIn(span.Off, span.Len):
			case !isTie && sound(m):
				kind := RightBlocks
				if verdicts[other].Defect.Kind == schema.DefectChanged { // the administrator can overrule a scrub checksum
					kind = TiedBlocks
				}
				x.add(kind, "the last correct copy, on %s, of ranges that a scrub has found wrong on %s", m, other)
				return
			case x.hasCopied(m, span.Off) && verdicts[m].Defect.Kind == schema.DefectTie:
				x.add(TiedBlocks, "the copy on %s of ranges that differ from %s without a majority", m, other)
				return
			}
		}
	}
}

func (x *counter) outnumbered(m string) {
	defect := verifystate.Verdicts(x.t, x.r, slices.Concat(x.gone, x.rest))[m].Defect
	if defect.Kind == schema.DefectOutnumbered && x.hasCopied(m, 0) {
		x.add(OutnumberedBlocks, "the copy on %s of ranges in which it can be right, because an unverified copy has outvoted it", m)
	}
}

// badBlocks looks for ranges that each remaining copy has lost, and m has not.
func (x *counter) badBlocks(m string) {
	copies := lists.Filter(x.rest, func(other string) bool { return x.hasCopied(other, 0) })
	defect := member.Read(x.t, x.r, m).OwnVerdict().Defect
	ranges := member.BadBlocksOnlyOn(x.t, x.r, m, copies)
	ranges = slices.DeleteFunc(ranges, func(r extent.Range) bool { return verifystate.Touches(defect, r) })
	if len(ranges) > 0 && x.hasCopied(m, ranges[0].Off) {
		x.add(BadBlocks, "the last correct copy, on %s, of %d bytes that the other members have lost", m, ranges.Bytes())
	}
}

func (x *counter) snapshots(m string) {
	var names []string
	for at := range schema.Snapshot.Row.In(x.t.List(schema.StatusDir.Of(x.r, m).Path)) {
		s, ok := schema.Snapshot.Of(x.r, m, at.Key).Lookup(x.t)
		hasCopy := func(other string) bool {
			o := schema.Snapshot.Of(x.r, other, at.Key).Get(x.t)
			return o.Time == s.Time && o.At == s.At && o.Ended == "" && (!s.Writable || x.transferred(m))
		}
		if ok && s.Ended == "" && !s.Temporary && !slices.ContainsFunc(x.rest, hasCopy) {
			names = append(names, at.Key)
		}
	}
	if len(names) > 0 {
		x.add(Snapshots, "the snapshots on %s: %s", m, strings.Join(names, " "))
	}
}

// transferred reports whether a remaining member has confirmed all snapshots and recovery points of m after m had
// closed its disk.
func (x *counter) transferred(m string) bool {
	to, _ := schema.Placed.Of(x.r).Get(x.t).Replacing(m)
	attach := schema.Attach.Of(x.r, m).Read(x.t)
	done := schema.TransferTo(x.t, x.r, to).Phase == schema.TransferDone && slices.Contains(x.rest, to.Host)
	if !done {
		return false
	}
	closedBefore := !attach.V && attach.Stamp < schema.Transfer.Of(x.r, to.Host).Read(x.t).Stamp
	return closedBefore && (x.retains(to.Host) || !x.retains(m))
}

func (x *counter) timeline(m string) schema.TimelineState { return schema.Retained.Of(x.r, m).Get(x.t) }
func (x *counter) retains(m string) bool                  { return x.timeline(m).Keep > 0 }

// window counts the recovery points of m that have not expired, unless a remaining member has all of them.
func (x *counter) window(m string) {
	own := x.timeline(m)
	exactSince := x.now.Add(-own.Policy().Keep)
	exact := timeline.Later(own.Oldest.Time(), exactSince)
	oldest := timeline.Later(own.Oldest.Time(), exactSince.AddDate(0, 0, -own.Daily))
	covers := func(other string) bool {
		t := x.timeline(other)
		return t.Growing && !t.From.Time().After(exact) && !t.Oldest.Time().After(oldest) &&
			history.Read(x.t, x.r).Relate(m, other).Kind != history.Diverged
	}
	inArchive := func(a schema.ArchiveState) bool {
		return a.Keep > 0 && !a.From.Time().After(exact) && !a.Oldest.Time().After(oldest) && x.hasAllWrites(a)
	}
	switch {
	case own.Oldest == 0 || x.transferred(m):
	case !slices.ContainsFunc(x.rest, covers) && !x.archived(inArchive):
		x.add(RecoveryWindow, "the recovery window on %s since %s", m, timeline.TimeText(oldest.In(x.now.Location())))
	case own.Discarded:
		x.add(RecoveryWindow, "the discarded branch in the recovery window on %s", m)
	}
}

// restorePoints counts the named restore points that no remaining member is known to keep. A member publishes only
// their number. If that is too low, each restore point between its oldest recovery point and its newest range can have
// been in a gap.
func (x *counter) restorePoints() {
	times := make(map[string]symlinktree.Stamp)
	for at := range schema.Mark.Row.In(x.t.List(x.r.Dir())) {
		times[at.Key] = schema.Mark.Of(x.r, at.Key).Get(x.t).Time
	}
	reached := func(t schema.TimelineState) []string {
		return lists.Filter(slices.Collect(maps.Keys(times)), func(name string) bool { return t.Oldest != 0 && t.Oldest <= times[name] })
	}
	lost := make(map[string]bool)
	for _, m := range x.gone {
		for _, name := range reached(x.timeline(m)) {
			lost[name] = true
		}
	}
	for _, m := range x.rest {
		t := x.timeline(m)
		names := reached(t)
		for _, name := range names {
			if t.MaxMarks == 0 || t.Marks >= len(names) || times[name] == t.Oldest || times[name] >= t.From {
				delete(lost, name)
			}
		}
	}
	if len(lost) > 0 && !slices.ContainsFunc(x.gone, x.transferred) {
		x.add(RecoveryWindow, "the restore points %s", strings.Join(slices.Sorted(maps.Keys(lost)), " "))
	}
}
