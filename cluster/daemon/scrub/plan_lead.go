package scrub

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
)

// memberFacts is what the primary knows about one member of a run, itself included.
type memberFacts struct {
	name     string
	scan     schema.VerifyScan   // zero unless it is about the barrier of the run
	obstacle schema.VerifyReason // what keeps it from taking part now
	blocked  time.Duration       // for how long it has had an obstacle
	stalled  time.Duration       // for how long it has made no progress
	lost     string              // why its digests cannot be fetched for good
	lacks    string              // see survey.lacks
}

// isSilent reports whether the digests of the member cannot be fetched.
func (m memberFacts) isSilent() bool { return m.obstacle == schema.ReasonUnreachable || m.lost != "" }

// leadFacts is what the primary knows when it decides about a run.
type leadFacts struct {
	verifystate.State
	limits
	node     string
	layout   volume.Layout // of this node
	members  []memberFacts
	due      bool          // the schedule asks for a scrub, or editDue is set
	editDue  bool          // a disk that may have been edited can be compared
	suspects []string      // the members whose disks may have been edited, while no scrub is active
	excluded bool          // another operation keeps the pending request from starting
	failure  string        // why the last step has failed; "": it has not
	failing  time.Duration // for how long it has failed
}

// cause tells why a scrub is due.
func (f leadFacts) cause() string {
	if f.editDue {
		return "another program may have written to the disk of " + strings.Join(f.suspects, ", ")
	}
	return "its schedule asks for it"
}

// step is the kind of a leadPlan.
type step int

const (
	stepWait     step = iota
	stepOrder         // write a request, because a scrub is due
	stepBarrier       // append a barrier, and publish run
	stepConclude      // compare the participants, publish the verdicts, and repair if run asks for it
	stepAbort         // end run without a comparison
)

// leadPlan is what the primary does now.
type leadPlan struct {
	step step
	run  schema.VerifyRun
	census
}

// census sorts the members into those that are compared and the others.
type census struct {
	participants []participant
	absent       []absentee
}

// participant is a member that has read its disk at the barrier.
type participant struct {
	name   string
	scan   schema.VerifyScan
	source string // the member to ask for the digests of its chunks: itself, or one with the same digest
	silent bool   // it cannot be asked itself
}

// absentee is a member that does not take part.
type absentee struct {
	name   string
	reason schema.VerifyReason
	detail string
}

// maxTries limits the barriers of one phase.
const maxTries = 3

// planLead decides the next step of the primary.
func planLead(f leadFacts) leadPlan {
	run := f.Run
	switch {
	case f.Pending() && f.excluded:
		return leadPlan{}
	case f.Pending():
		return f.barrierOrAbort(schema.VerifyRun{Order: f.Order, Phase: schema.PhaseCompare})
	case !f.Running() && f.due:
		return leadPlan{step: stepOrder}
	case !f.Running():
		return leadPlan{}
	case run.Tries < maxTries && slices.ContainsFunc(f.members, func(m memberFacts) bool {
		return m.name == f.node && m.scan.Reason == schema.ReasonMissedMark
	}):
		return f.repeatBarrier(run) // the barrier was lost in a failover
	case f.failure != "" && f.failing >= f.timeout:
		return f.abort(run)
	}
	c, settled := f.takeCensus()
	if !settled {
		return leadPlan{}
	}
	if run.Tries < maxTries && slices.ContainsFunc(f.members, f.readOtherVolumes) {
		return f.repeatBarrier(run)
	}
	return leadPlan{stepConclude, run, c}
}

// repeatBarrier lets the members read at another barrier.
func (f leadFacts) repeatBarrier(run schema.VerifyRun) leadPlan {
	if run.Phase == schema.PhaseRepair {
		run.Phase = schema.PhaseCompare
	}
	return f.barrierOrAbort(run)
}

func (f leadFacts) barrierOrAbort(run schema.VerifyRun) leadPlan {
	if f.failure != "" && f.failing >= f.grace {
		return f.abort(run)
	}
	return leadPlan{step: stepBarrier, run: run}
}

func (f leadFacts) abort(run schema.VerifyRun) leadPlan {
	p := leadPlan{step: stepAbort, run: run}
	for _, m := range f.members {
		p.absent = append(p.absent, absentee{m.name, schema.ReasonFailed, f.failure})
	}
	return p
}

// takeCensus sorts the members. settled is false while the run has to wait for one of them.
func (f leadFacts) takeCensus() (c census, settled bool) {
	var done []memberFacts
	for _, m := range f.members {
		switch reason, detail := f.exclusion(m); {
		case reason == schema.ReasonInconsistent:
			c.absent = append(c.absent, absentee{m.name, reason, cmp.Or(detail, m.lacks)})
		case reason != "":
			c.absent = append(c.absent, absentee{m.name, reason, detail})
		case m.scan.State != schema.ScanDone:
			return census{}, false
		default:
			done = append(done, m)
		}
	}
	size := f.commonSize(done)
	for _, m := range done {
		if m.scan.Size != size {
			c.absent = append(c.absent, absentee{name: m.name, reason: schema.ReasonOtherSize})
		}
	}
	done = slices.DeleteFunc(done, func(m memberFacts) bool { return m.scan.Size != size })
	agreed := !slices.ContainsFunc(done, func(m memberFacts) bool { return !sameContent(m.scan, done[0].scan) })
	for _, m := range done {
		switch source := f.sourceOf(m, done); {
		case source != "" || agreed:
			c.participants = append(c.participants, participant{m.name, m.scan, source, m.isSilent()})
		case m.lost != "":
			c.absent = append(c.absent, absentee{m.name, schema.ReasonFailed, m.lost})
		case m.blocked >= f.timeout:
			c.absent = append(c.absent, absentee{name: m.name, reason: m.obstacle})
		default:
			return census{}, false
		}
	}
	return c, true
}

// exclusion returns why a member does not take part; "" if it has done so, or may still do so. A member that has begun
// to read gets more time, so that it can be restarted.
func (f leadFacts) exclusion(m memberFacts) (reason schema.VerifyReason, detail string) {
	switch state := m.scan.State; {
	case state == schema.ScanFailed:
		return cmp.Or(m.scan.Reason, schema.ReasonFailed), m.scan.Detail
	case f.readOtherVolumes(m):
		return schema.ReasonOtherSize, "a volume was removed while it read"
	case state == schema.ScanDone:
		return "", ""
	case state != schema.ScanReads && m.obstacle != "" && m.blocked >= f.grace:
		return m.obstacle, ""
	case m.stalled >= f.timeout:
		return cmp.Or(m.obstacle, schema.ReasonStalled), ""
	}
	return "", ""
}

// commonSize returns the size that most members have read; that of this node if there is no such size. Sizes differ
// while the device grows.
func (f leadFacts) commonSize(done []memberFacts) (size int64) {
	votes := make(map[int64]int)
	for _, m := range done {
		votes[m.scan.Size] += 2
		if m.name == f.node {
			votes[m.scan.Size]++
		}
		if votes[m.scan.Size] > votes[size] {
			size = m.scan.Size
		}
	}
	return size
}

// sourceOf returns a reachable member that has the same digests as m, this node if possible; "" if there is none.
func (f leadFacts) sourceOf(m memberFacts, done []memberFacts) (source string) {
	for _, other := range done {
		usable := !other.isSilent() && (other.name == m.name || sameContent(other.scan, m.scan))
		if usable && (source == "" || other.name == f.node) {
			source = other.name
		}
	}
	return source
}

// sameContent reports whether two results prove equal copies.
func sameContent(a, b schema.VerifyScan) bool {
	return a.Digest == b.Digest && a.Unreadable == 0 && b.Unreadable == 0
}

// agreed reports whether the published digests prove that all participants are equal.
func (c census) agreed() bool {
	return !slices.ContainsFunc(c.participants, func(p participant) bool { return !sameContent(p.scan, c.participants[0].scan) })
}

// names returns those of the participants.
func (c census) names() []string {
	return lists.Map(c.participants, func(p participant) string { return p.name })
}
