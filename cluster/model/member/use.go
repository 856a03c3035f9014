package member

import (
	"cmp"
	"slices"
)

// Use is a purpose for which a member is chosen or counted.
type Use int

// The uses.
const (
	Primary Use = iota // becoming primary
	Standby            // being promoted by automatic failover
	Supply             // supplying blocks for a resync or a read repair
	Copy               // counting as a healthy copy
	Vote               // voting in a scrub
	useCount
)

// Effect is what a defect means for a use.
type Effect int

// The effects, from the least to the gravest.
const (
	None    Effect = iota
	Demotes        // a member without the defect is preferred
	// NeedsDecision demotes, and leaves the promotion to an administrator, who has to accept a loss or repair something
	// first. A cluster manager does not attempt it.
	NeedsDecision
	Forbids
)

// Defect is one row of the table in defects.go. A lower value is graver.
type Defect int

// defectSet has one bit for each Defect.
type defectSet uint64

func (d Defect) bit() defectSet { return 1 << d }

// String returns the name of the defect in the manual.
func (d Defect) String() string { return table[d].name }

// Text returns what the defect means, as a clause about the member.
func (d Defect) Text() string { return table[d].text }

// On returns the effect of the defect on a use.
func (d Defect) On(u Use) Effect { return table[d].effects[u] }

// Defects returns all defects, the gravest first.
func Defects() []Defect {
	list := make([]Defect, len(table))
	for i := range list {
		list[i] = Defect(i)
	}
	return list
}

// Has reports whether the member has a defect.
func (s State) Has(d Defect) bool {
	if s.given&d.bit() != 0 {
		return s.present&d.bit() != 0
	}
	return table[d].holds(s)
}

// HasAny reports whether the member has one of some defects.
func (s State) HasAny(list ...Defect) bool { return slices.ContainsFunc(list, s.Has) }

// Given returns the state with a fact that overrules the links. marsd knows its own engine before it has published
// anything.
func (s State) Given(d Defect, present bool) State {
	s.given |= d.bit()
	s.present &^= d.bit()
	if present {
		s.present |= d.bit()
	}
	return s
}

// Ignoring returns the state without defects that the caller is about to remove, or handles by itself.
func (s State) Ignoring(list ...Defect) State {
	for _, d := range list {
		s = s.Given(d, false)
	}
	return s
}

// Gravest returns the gravest defect that has at least some effect on a use. found is false if there is none.
func (s State) Gravest(u Use, atLeast Effect) (d Defect, found bool) {
	for d := range Defect(len(table)) {
		if d.On(u) >= atLeast && s.Has(d) {
			return d, true
		}
	}
	return 0, false
}

// Allows reports whether no defect forbids a use.
func (s State) Allows(u Use) bool {
	_, forbidden := s.Gravest(u, Forbids)
	return !forbidden
}

// Flawless reports whether no defect forbids or demotes a use.
func (s State) Flawless(u Use) bool {
	_, demoted := s.Gravest(u, Demotes)
	return !demoted
}

// Why returns the gravest defect with at least some effect on a use, as a clause about the member: "its disk is
// closed". It is empty if there is none.
func (s State) Why(u Use, atLeast Effect) string {
	d, found := s.Gravest(u, atLeast)
	if !found {
		return ""
	}
	row := table[d]
	if row.explain == nil || !row.holds(s) { // the links do not explain a defect that was given
		return row.text
	}
	return row.explain(s)
}

// Rank sums up the defects that demote a member. A lower rank is better, and one defect outweighs all lesser ones.
type Rank uint64

// Rank returns the rank of the member among those that are allowed for a use.
func (s State) Rank(u Use) (rank Rank) {
	for d := range Defect(len(table)) {
		rank <<= 1
		if effect := d.On(u); None < effect && effect < Forbids && s.Has(d) {
			rank++
		}
	}
	return rank
}

// Compare returns a negative number if a is better for a use than b. A member that is allowed comes before one that is
// not. Then the gravest defect decides that only one of them has.
func Compare(u Use, a, b State) int {
	return cmp.Or(falseFirst(!a.Allows(u), !b.Allows(u)), cmp.Compare(a.Rank(u), b.Rank(u)))
}

// falseFirst orders the absence of a drawback before its presence.
func falseFirst(a, b bool) int {
	number := func(drawback bool) int {
		if drawback {
			return 1
		}
		return 0
	}
	return cmp.Compare(number(a), number(b))
}
