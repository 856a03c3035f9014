package plan

import (
	"fmt"
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/logstate"
	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Plan is what a node has to do now for a resource.
type Plan struct {
	Actions []Action
	// ReplayLimit is the position in the current log at which replay has to stop, even if the copy is longer; zero: no
	// limit.
	ReplayLimit logfile.Position
	// Left is the position at which the followed history leaves the current log; zero: it does not.
	Left logfile.Position
}

// Decide compares the intent in the tree with the facts of this node. It has no I/O and no clock: the same arguments
// give the same plan. Called after every change, it converges.
//
// At most one action that changes the mode of the engine (attach, recover, start logging, ...) is returned per call,
// because it changes the facts.
func Decide(s *symlinktree.Snapshot, r symlinktree.Resource, f Facts) Plan {
	d := newDecision(s, r, f)
	d.run()
	p := Plan{Actions: d.actions}
	if f.Mode == ModeIdle || f.Mode == ModeReplaying {
		end, left := d.replayLimit()
		if end >= 0 {
			p.ReplayLimit = logfile.Position{Log: f.Current, Offset: end}
		}
		if left {
			p.Left = p.ReplayLimit
		}
	}
	return p
}

// decision holds the inputs of Decide, what follows from them, and the actions chosen so far.
type decision struct {
	s  *symlinktree.Snapshot
	r  symlinktree.Resource
	f  Facts
	in Intent
	h  *history.History

	replica        history.Replica
	way            history.Way // how the replica continues
	sourceDiverged bool        // the history of the primary does not contain all that was copied from it
	primary        string      // the designated member; see designated
	forced         bool        // this node is designated, and may become primary with the logs that it has; see package takeover
	// Facts.TornAt, Damaged and DamagedAt, corrected by what the writer of the log has published.
	tornAt    int64
	damaged   string
	damagedAt int64

	actions []Action
}

// newDecision computes what follows from the inputs. It chooses no action.
func newDecision(s *symlinktree.Snapshot, r symlinktree.Resource, f Facts) *decision {
	f.LogState = f.logState()
	d := &decision{s: s, r: r, f: f, in: ReadIntent(s, r, f.Node), h: history.Read(s, r), tornAt: f.TornAt,
		damaged: f.Damaged, damagedAt: f.DamagedAt}
	d.replica, d.sourceDiverged = d.describeReplica()
	if !f.Current.IsZero() && f.Mode != ModeLogging { // a primary follows no other history
		d.way = d.h.Way(d.replica)
	}
	if end := d.finalEnd(f.Current); f.TornAt > 0 && f.TornAt == end && f.SizeOf(f.Current) == end {
		// After a power failure the copy has its full length, but a part of its data is lost.
		d.tornAt, d.damaged, d.damagedAt = 0, "it ends inside a record, although its writer has left it", f.Ingested
	}
	d.primary = d.designated()
	d.forced = d.takesOver()
	return d
}

func (d *decision) run() {
	if d.f.Holdoff != "" && d.f.Damage == nil && d.f.OtherDisk == nil {
		d.say(ReasonTransition, "%s", d.f.Holdoff)
	}
	if d.in.Member {
		d.spaceMessages()
	}
	d.replaceFormerMember()
	if d.in.Member && !d.f.Unconfirmed {
		d.sayRestored()
	}
	if d.in.Member && d.f.Mode != ModeDetached && d.f.Busy == "" {
		if list := d.h.Missing(d.f.Node, d.f.Current, d.f.lengths(), FirstSeq(d.s, d.r, d.f.Node)); len(list) > 0 {
			d.emit(Relink(list))
		}
	}
	if !d.f.Unsynced.IsZero() && d.f.Busy == "" && d.f.Holdoff == "" {
		d.emit(Rewrite{d.f.Unsynced}) // before that, nothing may be replayed from this copy or appended to it
		return
	}
	if d.discard() {
		return
	}
	if d.f.LogState == logstate.Lost {
		d.lostLog()
		return
	}
	wanted := d.in.Member && d.in.Attach && !d.f.Closing && !d.in.expelled && !d.f.Unconfirmed
	if d.in.Member && d.f.Unconfirmed && !d.in.expelled {
		d.say(ReasonUnconfirmed,
			"%s does not use the disk %s for %s: it is not confirmed as the replica that other nodes know. "+
				"marsadm why %s tells what to do", d.f.Node, d.in.Disk, d.r, d.r)
	}
	if d.in.Member && d.in.expelled {
		// This node may lack the changes that the cluster has made since, so its tree cannot be trusted.
		d.say(ReasonExpelled, "%s has left the cluster, or was taken out of it while it was away: it gives %s up; "+
			"to come back, stop marsd, empty the root of its tree, start marsd and run marsadm join-cluster",
			d.f.Node, d.r)
	}
	if threat := d.threat(); wanted && threat != "" {
		d.standStill(threat)
		return
	}
	shouldBePrimary := wanted && d.primary == d.f.Node

	if !wanted || d.f.Mode == ModeLogging {
		d.stopFetch()
		d.stopSync()
	}
	if wanted && (d.releaseWithdrawnDisk() || d.f.Mode != ModeDetached && d.resize()) {
		return
	}
	if d.f.Held && !d.f.HeldInUse && !shouldBePrimary && d.f.Mode != ModeLogging && !d.f.Closing && d.f.Busy == "" && d.f.Holdoff == "" {
		d.emit(RemoveLeftoverDevice{})
		return
	}
	deviceInUse := d.f.HeldInUse && d.in.Member && !d.f.Closing
	switch {
	case d.f.Mode == ModeLogging && !shouldBePrimary && !(deviceInUse && !d.f.Exported):
		d.stepDown()
	case !wanted && !deviceInUse:
		if d.f.Mode != ModeDetached {
			d.transition(Detach{})
		}
	case d.f.Mode == ModeDetached:
		d.attach()
	case d.f.Mode == ModeLogging:
		d.serve()
	case d.f.Current.Host == d.f.Node && !d.f.Recovered:
		// After a crash the end of the node's own log has to be found first.
		d.recover()
	case deviceInUse:
		d.remainPrimary()
	case shouldBePrimary:
		d.becomePrimary()
	default:
		d.follow()
	}
}

func (d *decision) emit(a Action) { d.actions = append(d.actions, a) }

// say publishes a message whose key tells programs enough.
func (d *decision) say(key, format string, args ...any) {
	d.explain(key, message.Reason{}, format, args...)
}

// explain publishes a message with its reason.
func (d *decision) explain(key string, why message.Reason, format string, args ...any) {
	d.emit(Say{key, fmt.Sprintf(format, args...), why})
}

// transition adds an action that changes the mode of the engine, unless another one is running or has just failed.
func (d *decision) transition(a Action) {
	if d.f.Busy == "" && d.f.Holdoff == "" {
		d.emit(a)
	}
}

func (d *decision) stopFetch() {
	if d.f.Fetch != nil && !slices.Contains(d.actions, Action(StopFetch{})) {
		d.emit(StopFetch{})
	}
}

func (d *decision) stopSync() {
	if d.f.Syncing != "" {
		d.emit(StopSync{})
	}
}

func (d *decision) attach() {
	switch {
	case d.in.Size <= 0:
		d.say(ReasonAttach, "%s has no size link yet", d.r)
	case !d.in.PosOK:
		link := schema.Replay.Of(d.r, d.f.Node)
		d.say(ReasonReplayLink, "%s=%q is not a log position; marsadm invalidate %s sets a new one", link.Path, link.Text(d.s), d.r)
	default:
		if d.f.OtherDisk != nil {
			d.sayOtherDisk()
		}
		d.transition(Attach{}) // Attach checks the disk again
	}
}

func (d *decision) recover() {
	if d.discardOwn(d.way.Path) {
		return
	}
	cur := d.f.Current
	known := d.h.Own(d.f.Node)
	_, begun := d.ownLogAfter(cur) // even if no member has a link of it
	last := !begun && (len(known) == 0 || known[len(known)-1].Log.Seq <= cur.Seq)
	if l, ok := d.f.FindLog(cur); d.in.Pos.Min == 0 && (!ok || l.Size == 0) && d.h.Length(cur) == 0 && last {
		// The log is empty: there is nothing to recover.
		_, served := d.h.Lineage(cur)
		switch {
		case d.f.HeldInUse:
			d.remainPrimary()
		case d.primary == d.f.Node:
			d.becomePrimary()
		case served && d.f.Damage == nil:
			d.transition(Recover{known, false}) // a handover waits until this node has confirmed the end of its log
		default:
			d.follow()
		}
		return
	}
	dm := d.f.Damage
	if dm == nil {
		d.transition(Recover{known, false})
		return
	}
	accepted := d.in.GiveUp == dm.At.String()
	if accepted && !dm.Forced && d.f.Busy == "" {
		d.emit(Recover{known, true}) // the administrator waits for it: ignore Holdoff
		return
	}
	next := fmt.Sprintf("marsadm primary --force %s discards them", d.r)
	if d.primary != d.f.Node {
		next = fmt.Sprintf("marsadm invalidate %s copies everything from the primary", d.r)
	}
	d.say(ReasonReplayStop, "own log of %s is damaged at %s: %s; %d bytes of log after it may have been acknowledged; "+
		"make a member primary that has them, or: %s", d.r, dm.At, dm.Reason, dm.Lost, next)
	d.transition(Recover{known, accepted}) // try again: the file may have been repaired
}

// lostLog detaches a disk that lacks writes of its own log, because another program has truncated that log.
func (d *decision) lostLog() {
	d.stopFetch()
	d.stopSync()
	if d.f.OpenCount > 0 {
		d.say(ReasonLogLost,
			"another program has truncated %s of %s on %s, with data that the disk does not have yet: reads of it fail. "+
				"Close the device; then marsadm why %s tells which member has everything", d.f.Current, d.r, d.f.Node, d.r)
	}
	d.transition(Detach{})
}

func (d *decision) isPrimary(peer string) bool { return schema.IsPrimary.Of(d.r, peer).Get(d.s) }
