package recordplan

import (
	"reflect"
	"slices"
	"time"

	"mars/cluster/internal/model/auto"
	"mars/internal/format/schema"
)

const (
	// freshAnswer is how long an answer of the voters proves that this node receives messages.
	freshAnswer = time.Second
	// rereadInterval is how often a member that waits for the primary role reads the record.
	rereadInterval = 3 * time.Second
)

// Calls describes the calls of this node to the voters.
type Calls struct {
	Failed    bool          // the last call has failed
	AnswerAge time.Duration // since the last answer
	Undecided bool          // this member has proposed a record, and has no answer yet
}

// Decide compares the role record with the desired state and the facts.
func Decide(f *Facts) Plan {
	p := decideByRole(f)
	if p.Next != nil {
		p.Next.Alone = auto.CountAlone(f.Record, f.Now)
	}
	return p
}

func decideByRole(f *Facts) Plan {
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
func (f *Facts) dropsOnlyAnswering(next *schema.RoleRecord) bool {
	enrols := slices.ContainsFunc(next.Standbys, func(s schema.Standby) bool { return !slices.Contains(f.Record.Standbys, s) })
	dropsSilent := slices.ContainsFunc(f.Record.Standbys, func(s schema.Standby) bool {
		m, isMember := f.member(s.Node)
		answers := isMember && m.Reported && m.Silence <= freshAnswer
		return !answers && !slices.Contains(next.Standbys, s)
	})
	return !enrols && !dropsSilent
}

// awaitVoters postpones a change that needs an answer of the voters first.
func (f *Facts) awaitVoters(p Plan) Plan {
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
func (p *Plan) SameSteps(other *Plan) bool {
	return reflect.DeepEqual(p.Next, other.Next) && p.Claims == other.Claims && slices.Equal(p.Candidates, other.Candidates)
}
