package scrub

import (
	"slices"

	"mars/internal/storage/extent"
)

// This file decides which content of a chunk is right: that of the majority. Each copy has
// healed the blocks that fail their checksums before.

// Vote tells how much the content of a member counts for the majority.
type Vote int

// The votes.
const (
	IndependentVote Vote = iota // the member has a vote of its own
	SharedVote                  // such members can be copies of each other, so those with equal content have one vote together
	SuspectVote                 // the content was found wrong before; it only decides between equal numbers of votes
	OutnumberedVote             // only unverified copies have outvoted it before: Shared, but Suspect for Difference.Most
)

// Origin tells where a copy comes from. Its times are Lamport times.
type Origin struct {
	Source string // the member from which the initial sync or a resync has copied all of it; "": none is known
	Made   int64
	Proven int64 // when a scrub has last found it equal; 0: never
}

// ballot is what one member has read in a chunk.
type ballot struct {
	*ScannedMember
	content entry
	vote    Vote
}

// attribute finds the right copies of one chunk, of which chunks has the entry of each member.
func attribute(members []ScannedMember, chunks []entry, r extent.Range) Difference {
	d := Difference{Range: r}
	var ballots []ballot
	for i, m := range members {
		if chunks[i].unreadable {
			d.Unreadable = append(d.Unreadable, m.Name)
			continue
		}
		b := ballot{ScannedMember: &members[i], content: chunks[i]}
		if m.Vote != nil {
			b.vote = m.Vote(r)
		}
		ballots = append(ballots, b)
	}
	d.Good = majority(ballots, voterOf)
	if d.Good == nil {
		d.Most = majority(ballots, byNumber)
	}
	for _, m := range members {
		if !slices.Contains(d.Good, m.Name) {
			d.Odd = append(d.Odd, m.Name)
		}
	}
	return d
}

// voter casts one vote for all copies that belong to it.
type voter struct {
	content entry
	vote    Vote
	name    string // of an Independent member
}

// itself returns the voter of a ballot without regard to the origin of its copy.
func itself(b ballot, _ []ballot) voter {
	if b.vote == OutnumberedVote {
		b.vote = SharedVote
	}
	if b.vote != IndependentVote {
		return voter{content: b.content, vote: b.vote}
	}
	return voter{content: b.content, name: b.Name}
}

// byNumber returns the voter of a ballot for a count in which unverified copies have votes, and had them in earlier
// scrubs.
func byNumber(b ballot, all []ballot) voter {
	if b.vote == OutnumberedVote {
		b.vote = SuspectVote
	}
	return itself(b, all)
}

// voterOf returns the voter of a ballot. A copy votes with its source if it may have inherited its difference: another
// copy is older, and has not been proven equal since.
func voterOf(b ballot, all []ballot) voter {
	mayHaveInherited := slices.ContainsFunc(all, func(other ballot) bool {
		return other.content != b.content && max(other.Made, other.Proven) < b.Made
	})
	if b.Source == "" || b.vote != IndependentVote || !mayHaveInherited {
		return itself(b, all)
	}
	i := slices.IndexFunc(all, func(other ballot) bool { return other.Name == b.Source && other.Made < b.Made })
	switch {
	case i < 0: // the copies of a source that is gone vote together
		return voter{content: b.content, name: b.Source}
	case all[i].content == b.content:
		return voterOf(all[i], all)
	}
	return itself(b, all)
}

// majority returns the members whose content has more than half of the votes.
func majority(ballots []ballot, voterFor func(ballot, []ballot) voter) (names []string) {
	votes := make(map[entry]int)
	counted := make(map[voter]bool)
	total := 0
	for _, b := range ballots {
		v := voterFor(b, ballots)
		if counted[v] {
			continue
		}
		counted[v] = true
		weight := len(ballots) + 1
		if v.vote == SuspectVote {
			weight = 1
		}
		votes[v.content] += weight
		total += weight
	}
	for _, b := range ballots {
		if 2*votes[b.content] > total {
			names = append(names, b.Name)
		}
	}
	return names
}
