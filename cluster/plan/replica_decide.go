package plan

import (
	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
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

// Decide compares the desired state in the tree with the facts of this node. It has no I/O and no clock: the same
// arguments give the same plan. Called after every change, it converges.
//
// At most one action that changes the mode of the engine (attach, recover, start logging, ...) is returned per call,
// because it changes the facts.
func Decide(s *symlinktree.Snapshot, r symlinktree.Resource, f Facts) Plan {
	d := newDecision(s, r, f)
	d.run()
	p := Plan{Actions: d.Actions}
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

// decision plans replication, and calls the planners of the features.
type decision struct {
	*Decision
	replica        history.Replica
	way            history.Way // how the replica continues
	sourceDiverged bool        // the history of the primary does not contain all that was copied from it
}

// newDecision computes what follows from the inputs. It chooses no action.
func newDecision(s *symlinktree.Snapshot, r symlinktree.Resource, f Facts) *decision {
	d := &decision{Decision: NewDecision(s, r, f)}
	d.replica, d.sourceDiverged = d.describeReplica()
	if !f.Current.IsZero() && f.Mode != ModeLogging { // a primary follows no other history
		d.way = d.History.Way(d.replica)
	}
	if end := d.finalEnd(f.Current); f.TornAt > 0 && f.TornAt == end && f.SizeOf(f.Current) == end {
		// After a power failure the copy has its full length, but a part of its data is lost.
		d.TornAt = 0
		d.Damaged = "it ends inside a record, although its writer has left it"
		d.DamagedAt = f.Ingested
	}
	d.Primary = designated(d.Decision)
	d.Forced = TakesOver(d.Decision)
	return d
}

func (d *decision) attach() {
	switch {
	case d.Self.Size <= 0:
		d.Say(ReasonAttach, "%s has no size link yet", d.Res)
	case !d.Self.PosOK:
		link := schema.Replay.Of(d.Res, d.Facts.Node)
		d.Say(ReasonReplayLink, "%s=%q is not a log position; marsadm invalidate %s sets a new one", link.Path, link.Text(d.Tree), d.Res)
	default:
		if d.Facts.OtherDisk != nil {
			d.sayOtherDisk()
		}
		d.Transition(Attach{}) // Attach checks the disk again
	}
}

// detachAfterLostLog detaches a disk that lacks writes of its own log, because another program has truncated that log.
func (d *decision) detachAfterLostLog() (done bool) {
	if d.Facts.LogState != LogLost {
		return false
	}
	d.StopFetch()
	d.StopSync()
	if d.Device.OpenCount > 0 {
		d.Say(ReasonLogLost,
			"another program has truncated %s of %s on %s, with data that the disk does not have yet: reads of it fail. "+
				"Close the device; then marsadm why %s tells which member has everything", d.Facts.Current, d.Res, d.Facts.Node, d.Res)
	}
	d.Transition(Detach{})
	return true
}

// lengths returns the ends of the logfiles of this node, oldest first.
func lengths(f *Facts) []logfile.Position {
	return lists.Map(f.Logs, func(l LogFact) logfile.Position { return logfile.Position{Log: l.Name, Offset: l.Size} })
}

// otherReason is the reason of a message to which none of the codes of its key applies.
var otherReason = message.Reason{Code: message.Other}
