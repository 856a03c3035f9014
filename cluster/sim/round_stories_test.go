package sim

import (
	"math/rand/v2"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// roundStory is a story with several rounds.
type roundStory struct {
	about  string
	in     schedule // without events
	rounds [][]happens
}

// Variant v of round story i is seed roundStorySeeds + i*roundVariants + v.
const roundStorySeeds, roundVariants = 900_000_000, 1000

// roundStoryOf returns the schedule of a seed that belongs to a story with rounds.
func roundStoryOf(seed uint64) (*schedule, bool) {
	if seed < roundStorySeeds || seed >= roundStorySeeds+uint64(len(roundStories))*roundVariants {
		return nil, false
	}
	st, variant := roundStories[(seed-roundStorySeeds)/roundVariants], seed%roundVariants
	r := rand.New(rand.NewPCG(seed, 0x73746f72))
	s := st.in
	s.seed, s.rounds = s.seed+variant, true
	for i, events := range st.rounds {
		for _, h := range events {
			e := h.event(r, variant)
			e.round = i
			s.events = append(s.events, e)
		}
	}
	return &s, true
}

// TestRoundStories plays each story with rounds in several variants; -sim.seeds is their number.
func TestRoundStories(t *testing.T) {
	var seeds []uint64
	for _, st := range roundStories {
		if !testutil.Short() || st.about == reusedName {
			seeds = append(seeds, variantsOf(st.about, min(variants(1, 3, 8), roundVariants))...)
		}
	}
	play(t, seeds)
}

// Stories with rounds, which also detect mutants.
const (
	discardedLog     = "a takeover by c is reversed; later c becomes primary by a handover while b lags"
	reusedName       = "c follows a takeover by b, which is reversed; b joins again, and becomes primary while c has a copy of its discarded log"
	blockedSuccessor = "a takeover by b with two logs is reversed; later b becomes primary by a handover"
	idleFailover     = "c is forced while a has a client, and only a writes"
	idlePair         = "b is forced while a has a client, and only a writes; there is no third member"
	bothWrite        = "c is forced while a has a client, and both write"
)

// noOptions is an argument without any bit of a takeover or handover. With 0 each variant would draw an argument.
const noOptions = 1 << 32

// threeMembers returns a cluster without peculiarities.
func threeMembers(seed uint64) schedule {
	return schedule{seed: seed, nodes: 3, members: 3, disk: size, clocks: make([]time.Duration, 3), length: 4 * time.Second}
}

var roundStories = []roundStory{
	{discardedLog, threeMembers(900000000), [][]happens{
		{{at: 600, lasts: 1000, kind: wrongFailover, node: 2, arg: wrongWrites | primaryPauses}},
		{{at: 600, lasts: 1000, kind: laggingHandover, node: 2, to: 1, arg: noOptions}},
	}},
	{reusedName, threeMembers(900001000), [][]happens{
		{{at: 600, lasts: 1000, kind: wrongFailover, node: 1, arg: wrongWrites | wrongRotates | primaryPauses | wrongRejoins}},
		{{at: 600, kind: handover, node: 1}},
	}},
	{idleFailover, threeMembers(900002000), [][]happens{
		{{at: 600, lasts: 1000, kind: wrongFailover, node: 2, arg: byAdvice}},
		{{at: 600, kind: handover, node: 2}},
	}},
	{bothWrite, threeMembers(900003000), [][]happens{
		{{at: 600, lasts: 1000, kind: wrongFailover, node: 2, arg: byAdvice | wrongWrites}},
		{{at: 600, lasts: 1000, kind: laggingHandover, node: 0, to: 1}},
	}},
	{blockedSuccessor, threeMembers(900004000), [][]happens{
		{{at: 600, lasts: 1000, kind: wrongFailover, node: 1, arg: wrongWrites | wrongRotates}},
		{{at: 600, kind: handover, node: 1}},
	}},
	{idlePair, schedule{seed: 900005000, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2), length: 4 * time.Second}, [][]happens{
		{{at: 600, lasts: 1000, kind: wrongFailover, node: 1, arg: byAdvice}},
		{{at: 600, kind: handover, node: 1}},
	}},
}
