package recordplan

import (
	"reflect"
	"slices"
	"time"
)

const (
	// freshAnswer is how long an answer of the voters proves that this node receives messages.
	freshAnswer = time.Second
	// rereadInterval is how often a member that waits for the role reads the record.
	rereadInterval = 3 * time.Second
)

// Calls describes the calls of this node to the voters.
type Calls struct {
	Failed    bool          // the last one
	AnswerAge time.Duration // since the last answer
	Undecided bool          // this member has proposed a record, and has no answer yet
}

// Decide compares the role record with the intent and the facts.
func Decide(f *Facts) Plan {
	if f.Record.HeldBy(f.Node) {
		return f.awaitVoters(hold(f))
	}
	p := f.awaitVoters(claim(f))
	if f.Deposed {
		p.Next = nil
	}
	awaitsRole := f.Promotes || f.ClaimStamp != 0
	if awaitsRole && f.Calls.AnswerAge > rereadInterval {
		p.Asks = true // the holder can have failed before it has told of its release
	}
	return p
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
