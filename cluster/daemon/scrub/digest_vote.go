package scrub

import (
	"slices"

	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
)

// This file decides which content of a chunk is right: that with the scrub checksum, or else that of the majority.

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
	sum     scrubsums.Sum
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
		b := ballot{ScannedMember: &members[i], content: chunks[i], sum: m.Scanned.Of(r)}
		if m.Vote != nil {
			b.vote = m.Vote(r)
		}
		ballots = append(ballots, b)
	}
	candidates := matching(ballots, remembered(members, r))
	d.Good = majority(candidates, voterOf)
	d.ByDigest = len(candidates) < len(ballots) && !slices.Equal(d.Good, majority(ballots, voterOf))
	if d.Good == nil {
		d.Most = majority(candidates, byNumber)
	}
	for _, m := range members {
		if !slices.Contains(d.Good, m.Name) {
			d.Odd = append(d.Odd, m.Name)
		}
	}
	return d
}

// remembered returns the scrub checksum that the members have for a chunk. It is unknown if their checksums differ.
func remembered(members []ScannedMember, r extent.Range) scrubsums.Sum {
	found := scrubsums.Unknown
	for _, m := range members {
		switch sum := m.Remembered.Of(r); {
		case found == scrubsums.Unknown:
			found = sum
		case sum != scrubsums.Unknown && sum != found:
			return scrubsums.Unknown
		}
	}
	return found
}

// matching returns the ballots whose content has a digest, or else those that may have it, or else all.
func matching(ballots []ballot, digest scrubsums.Sum) []ballot {
	if digest == scrubsums.Unknown {
		return ballots
	}
	matches := make(map[entry]bool) // a ballot without a sum can have the content of another one
	for _, b := range ballots {
		if b.sum != scrubsums.Unknown {
			matches[b.content] = b.sum == digest
		}
	}
	var proven, possible []ballot
	for _, b := range ballots {
		switch match, known := matches[b.content]; {
		case match:
			proven = append(proven, b)
		case !known:
			possible = append(possible, b)
		}
	}
	switch {
	case proven != nil:
		return proven
	case possible != nil:
		return possible
	}
	return ballots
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
