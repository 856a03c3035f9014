package scrub

import (
	"time"

	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/logfile"
)

// limits are the times after which a run stops waiting. See Config.
type limits struct{ grace, timeout time.Duration }

// barrierSnapshot is a snapshot that this node has taken at a barrier.
type barrierSnapshot struct {
	barrier schema.VerifyToken
	at      logfile.Position
	ended   string        // why it has ended; "": it is alive
	known   time.Duration // for how long this marsd has seen it
}

// scanFacts is what a member knows when it decides about its part of a run.
type scanFacts struct {
	verifystate.State
	limits
	own       schema.VerifyScan // as published
	snapshots []barrierSnapshot
	attached  bool
	complete  bool          // the resync has finished before the barrier, so the disk at the barrier is a state of the device
	passed    time.Duration // for how long the disk has been at or after the barrier
	failure   string        // why reading has failed for good
}

// scanPlan is what a member does now.
type scanPlan struct {
	publish schema.VerifyScan    // zero: the link stays
	read    bool                 // the snapshot of the run's barrier is read
	remove  []schema.VerifyToken // snapshots
}

// planScan decides about the part of one member.
func planScan(f scanFacts) (p scanPlan) {
	var current *barrierSnapshot
	for i, s := range f.snapshots {
		switch {
		case s.barrier < f.OldestNeeded():
			p.remove = append(p.remove, s.barrier)
		case s.barrier == f.Run.Mark:
			current = &f.snapshots[i]
		case s.known >= f.timeout: // its primary has died before it could publish the barrier
			p.remove = append(p.remove, s.barrier)
		}
	}
	if !f.Running() {
		return p
	}
	next := nextScan(f, current)
	if f.own.Mark != next.Mark || f.own.State != next.State {
		p.publish = next
	}
	p.read = next.State == schema.ScanReads && f.attached
	if current != nil && p.publish.Mark == 0 && (next.State == schema.ScanDone || next.State == schema.ScanFailed) {
		p.remove = append(p.remove, current.barrier) // only after the result is published
	}
	return p
}

// nextScan returns the state of this member at the barrier of the run. current is its snapshot there, or nil.
func nextScan(f scanFacts, current *barrierSnapshot) schema.VerifyScan {
	failed := func(reason schema.VerifyReason, detail string) schema.VerifyScan {
		return schema.VerifyScan{Mark: f.Run.Mark, State: schema.ScanFailed, Reason: reason, Detail: detail}
	}
	var state schema.ScanState
	if f.own.Mark == f.Run.Mark {
		state = f.own.State
	}
	switch {
	case state == schema.ScanFailed:
		return f.own
	case !f.complete && (state == schema.ScanDone || current != nil || f.passed > 0):
		return failed(schema.ReasonInconsistent, "")
	case state == schema.ScanDone:
		return f.own
	case current == nil && state == schema.ScanReads:
		return failed(schema.ReasonEnded, "it was deleted")
	case current == nil && f.passed >= f.grace, current != nil && current.at != f.Run.At:
		return failed(schema.ReasonMissedMark, "")
	case current == nil:
		return schema.VerifyScan{Mark: f.Run.Mark, State: schema.ScanWaits}
	case current.ended != "":
		return failed(schema.ReasonEnded, current.ended)
	case f.failure != "":
		return failed(schema.ReasonFailed, f.failure)
	}
	return schema.VerifyScan{Mark: f.Run.Mark, State: schema.ScanReads}
}

// reached reports whether a disk at the position now has the barrier, or will never get it.
func reached(now, barrier logfile.Position) bool {
	if now.Log == barrier.Log {
		return now.Offset >= barrier.Offset
	}
	return now.Log.Seq >= barrier.Log.Seq
}
