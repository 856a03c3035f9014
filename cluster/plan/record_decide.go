package plan

import (
	"reflect"
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
)

const (
	// freshAnswer is how long an answer of the voters proves that this node receives messages.
	freshAnswer = time.Second
	// rereadInterval is how often a member that waits for the primary role reads the record.
	rereadInterval = 3 * time.Second
)

// RecordCalls describes the calls of this node to the voters.
type RecordCalls struct {
	Failed    bool          // the last call has failed
	AnswerAge time.Duration // since the last answer
	Undecided bool          // this member has proposed a record, and has no answer yet
}

// DecideRecord compares the role record with the desired state and the facts.
func DecideRecord(f *RecordFacts) RecordPlan {
	p := decideByRole(f)
	if p.Next != nil {
		p.Next.Alone = failover.CountAlone(f.Record, f.Now)
	}
	return p
}

func decideByRole(f *RecordFacts) RecordPlan {
	if f.Record.HeldBy(f.Node) {
		p := decideAsHolder(f)
		if p.Next != nil && f.dropsOnlyAnswering(p.Next) {
			p.Suspects = false
		}
		p.SendsLog = f.sendsLog()
		return f.awaitVoters(p)
	}
	p := f.awaitVoters(claim(f))
	if f.Deposed {
		p.Next = nil
	}
	awaitsRole := f.Promotes || f.ClaimStamp != 0
	if awaitsRole && f.Calls.AnswerAge > rereadInterval {
		p.Asks = true // the holder may have released the role and failed before it told this node
	}
	return p
}

// dropsOnlyAnswering reports whether the next record enrols no standby, and drops none that is unreachable. The lease
// grants of the dropped standbys then prove that the holder receives messages, so the application need not wait for a
// further fsync of the voters.
func (f *RecordFacts) dropsOnlyAnswering(next *schema.RoleRecord) bool {
	enrols := slices.ContainsFunc(next.Standbys, func(s schema.Standby) bool { return !slices.Contains(f.Record.Standbys, s) })
	dropsSilent := slices.ContainsFunc(f.Record.Standbys, func(s schema.Standby) bool {
		m, isMember := f.member(s.Node)
		answers := isMember && m.Reported && m.Silence <= freshAnswer
		return !answers && !slices.Contains(next.Standbys, s)
	})
	return !enrols && !dropsSilent
}

// awaitVoters postpones a change that needs an answer of the voters first.
func (f *RecordFacts) awaitVoters(p RecordPlan) RecordPlan {
	if p.Suspects && f.Calls.AnswerAge > freshAnswer {
		p.Asks = true
		p.Next = nil
		p.Claims = p.Claims && f.Claimed && !f.Calls.Failed
	}
	if f.Calls.Undecided || f.Calls.Failed {
		p.Next = nil
	}
	return p
}

// SameSteps reports whether two plans propose the same record, and wait for and confirm the same.
func (p *RecordPlan) SameSteps(other *RecordPlan) bool {
	return reflect.DeepEqual(p.Next, other.Next) && p.Claims == other.Claims && slices.Equal(p.Candidates, other.Candidates)
}
