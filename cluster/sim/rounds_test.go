package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"mars/internal/testkit/crashfs"
)

// Seeds from roundSeeds up to roundStorySeeds draw several rounds.
const roundSeeds = 500_000_000

const (
	// fixedRoundSeeds is the number of first seeds whose schedules stay as they are.
	fixedRoundSeeds = 14
	// roundsPerSeed is the number of rounds that a seed draws.
	roundsPerSeed = 3
)

// faultyRounds has the other seeds with several rounds that have found a fault.
var faultyRounds = slices.Concat(oldFaultyRounds, []uint64{504626229, 538674508, 683526844, 683527225})

// oldFaultyRounds has those that found their fault without marsadm failover. They keep their schedules.
var oldFaultyRounds = []uint64{591371154}

// TestRounds plays seeds with several rounds, which must have no finding. -sim.first counts from roundSeeds. The
// short tier plays only a story with rounds.
func TestRounds(t *testing.T) {
	nth := func(n uint64) uint64 { return roundSeeds + n%roundSeeds%(roundStorySeeds-roundSeeds) }
	family{seed: nth, fixed: fixedRoundSeeds, faulty: faultyRounds}.test(t)
}

// roundsOf returns the schedule of a seed with several rounds.
func roundsOf(seed uint64) (*schedule, bool) {
	if seed < roundSeeds || seed >= roundStorySeeds {
		return roundStoryOf(seed)
	}
	r := rand.New(rand.NewPCG(seed, 0x726f756e))
	s := &schedule{seed: seed, rounds: true, disk: size, length: time.Duration(3500+r.IntN(2000)) * time.Millisecond}
	s.nodes = []int{2, 3, 3, 3, 3, 3, 3, 4, 4, 4}[r.IntN(10)]
	s.members = s.nodes
	if s.nodes == 4 && r.IntN(4) == 0 {
		s.members--
	}
	s.gossip = r.IntN(4) == 0
	s.metadata = []crashfs.Metadata{crashfs.Unordered, crashfs.Journaled}[r.IntN(2)]
	s.rotate = []int64{0, 0, 0, 16 << 10, 64 << 10}[r.IntN(5)]
	s.syncRate = []int{0, 0, 0, 64}[r.IntN(4)]
	s.clocks = make([]time.Duration, s.nodes)
	for i := range s.clocks {
		if r.IntN(6) == 0 {
			s.clocks[i] = jump(r.Uint64())
		}
	}
	if r.IntN(6) == 0 {
		s.disk += growth
		s.zeroes = growsByZeroes(s.seed)
	}
	d := roundDrawer{s: s, r: r}
	for d.round = range roundsPerSeed {
		d.drawCleanup()
		d.drawRoleChange()
		d.drawFaults()
		if seed > roundSeeds+fixedRoundSeeds && !slices.Contains(oldFaultyRounds, seed) {
			s.addFailovers(d.round)
		}
	}
	slices.SortStableFunc(s.events, func(a, b event) int {
		if a.round != b.round {
			return a.round - b.round
		}
		return int(a.at - b.at)
	})
	return s, true
}

// roundDrawer adds the events of one round after the other to a schedule.
type roundDrawer struct {
	s       *schedule
	r       *rand.Rand
	round   int
	primary int   // the node that is probably primary
	forced  []int // nodes that were forced in earlier rounds
}

// draw returns a random event of this round.
func (d *roundDrawer) draw() event {
	e := d.s.draw(d.r)
	e.round = d.round
	return e
}

// drawCleanup often deletes old logs after a forced failover, as cron does. That frees the names of discarded logs.
func (d *roundDrawer) drawCleanup() {
	if e := d.draw(); len(d.forced) > 0 && d.r.IntN(3) == 0 {
		e.at, e.kind = 100*time.Millisecond, deleteLogs
		d.s.events = append(d.s.events, e)
	}
}

// drawRoleChange adds an early event that moves the role: mostly a forced one until a node was forced, then mostly a
// handover to such a node.
func (d *roundDrawer) drawRoleChange() {
	e := d.draw()
	e.at, e.lasts = time.Duration(400+d.r.IntN(800))*time.Millisecond, time.Duration(400+d.r.IntN(1200))*time.Millisecond
	e.node = (d.primary + 1 + d.r.IntN(d.s.members-1)) % d.s.members
	choices := []kind{wrongFailover, wrongFailover, wrongFailover, wrongFailover, wrongFailover, byFailover, laggingHandover}
	if len(d.forced) > 0 {
		choices = []kind{laggingHandover, laggingHandover, laggingHandover, handover, handover, wrongFailover, byFailover}
	}
	switch e.kind = choices[d.r.IntN(len(choices))]; e.kind {
	case wrongFailover:
		if d.r.IntN(2) == 0 {
			e.arg &^= byAdvice
		}
		if e.arg&byAdvice != 0 && e.arg&wrongWrites != 0 {
			d.primary = e.node
		}
		d.forced = append(d.forced, e.node)
	case byFailover:
		d.forced = append(d.forced, e.node, d.primary) // the old primary has the discarded branch
		d.primary = e.node
	default:
		if again := slices.DeleteFunc(slices.Clone(d.forced), func(i int) bool { return i == d.primary }); len(again) > 0 && d.r.IntN(5) > 0 {
			e.node = again[d.r.IntN(len(again))]
		}
		d.primary = e.node
	}
	e.to = (e.node + 1 + d.r.IntN(d.s.nodes-1)) % d.s.nodes
	d.s.events = append(d.s.events, e)
}

// drawFaults adds events of the kinds that seeds with one round have.
func (d *roundDrawer) drawFaults() {
	for range d.r.IntN(4) {
		d.s.events = append(d.s.events, d.draw())
	}
	e := d.draw()
	switch d.r.IntN(12) {
	case 0, 1:
		e.kind = []kind{syncMode, replayDelay, syncError}[d.r.IntN(3)]
	case 2:
		e.at, e.kind = e.at/2, []kind{rebuilt, restored}[d.r.IntN(2)]
	case 3:
		e.at, e.kind = d.s.length/4+e.at/2, drawIdentityKind(d.r)
	case 4, 5, 6, 7:
		e.kind = grow
		if d.s.disk == size {
			return
		}
	default:
		return
	}
	d.s.events = append(d.s.events, e)
	d.s.keepQuiet(e)
}
