package sim

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

var (
	seedFlag  = flag.Uint64("sim.seed", 0, "replay the run of this seed, and keep the logs of its nodes")
	seedsFlag = flag.Int("sim.seeds", 0, "number of seeds")
	firstFlag = flag.Uint64("sim.first", 1, "first seed")
	kindFlag  = flag.String("sim.kind", "", "play only seeds with an event of this kind")
	printFlag = flag.Bool("sim.fingerprints", false, "print a fingerprint of the trace and the logs of each seed; for package exact")
)

// newSeedsTime is how long a family plays new seeds in the tier all.
const newSeedsTime = 20 * time.Second

// family is a range of seeds that draw one kind of schedule.
type family struct {
	seed         func(n uint64) uint64 // returns the n-th seed
	short, fixed int                   // number of first seeds that the short tier and the other tiers play
	faulty       []uint64              // further seeds that have found a fault
	onlyFixed    bool                  // only MARS_SOAK draws new seeds
}

// test plays seeds of the family, which must have no finding. The short tier plays a fixed sample. The other tiers play
// the fixed seeds, those that have found a fault, and then new ones. With MARS_SOAK it plays only new seeds, for that time.
func (f family) test(t *testing.T) {
	switch soak := testutil.SoakTime(t); {
	case *seedFlag != 0:
		t.Run("seed", func(t *testing.T) { replay(t, *seedFlag) })
	case *seedsFlag > 0:
		play(t, f.count(*firstFlag, *seedsFlag))
	case soak > 0:
		f.playNew(t, soak)
	case testutil.Short() && f.short == 0:
		testutil.Long(t)
	case testutil.Short():
		play(t, f.count(1, f.short))
	default:
		play(t, slices.Concat(f.faulty, f.count(1, f.fixed)))
		if !f.onlyFixed {
			f.playNew(t, newSeedsTime)
		}
	}
}

// count returns n seeds, from the one with the number first on.
func (f family) count(first uint64, n int) (seeds []uint64) {
	for i := range uint64(n) {
		seeds = append(seeds, f.seed(first+i))
	}
	return seeds
}

// playNew plays new seeds for the given time, and at least one.
func (f family) playNew(t *testing.T, length time.Duration) {
	first, until := testutil.Seed(t), time.Now().Add(length)
	playEach(t, func(i uint64) (uint64, bool) { return f.seed(first + i), i < shares || time.Now().Before(until) })
}

// variants returns the number of seeds with which a story is played: -sim.seeds, or the number for the tier.
func variants(short, all, soak uint64) uint64 {
	if *seedsFlag > 0 {
		return uint64(*seedsFlag)
	}
	return testutil.ByTier(short, all, soak)
}

// play plays a list of seeds.
func play(t *testing.T, seeds []uint64) {
	playEach(t, func(i uint64) (uint64, bool) {
		if i >= uint64(len(seeds)) {
			return 0, false
		}
		return seeds[i], true
	})
}

// playEach plays this process's share of a sequence of seeds on all cores, and reports each seed with a finding. nth
// returns false after the end of the sequence.
func playEach(t *testing.T, nth func(i uint64) (seed uint64, ok bool)) {
	began := time.Now()
	var mu sync.Mutex
	var sum stats
	played, index := 0, share
	next := func() (uint64, bool) {
		mu.Lock()
		defer mu.Unlock()
		index += shares
		return nth(index - shares)
	}
	t.Run("seeds", func(t *testing.T) {
		for i := range runtime.GOMAXPROCS(0) {
			t.Run(fmt.Sprint("core", i), func(t *testing.T) {
				t.Parallel()
				for seed, ok := next(); ok; seed, ok = next() {
					var r *result
					if isScenario(seed) {
						r = playScenarioSeed(t, seed)
					} else if s := newSchedule(seed); *kindFlag == "" || slices.ContainsFunc(s.events, func(e event) bool { return e.kind.String() == *kindFlag }) {
						r = playSeed(t, seed, s)
					} else {
						continue
					}
					mu.Lock()
					sum.add(r.stats)
					played++
					mu.Unlock()
				}
			})
		}
	})
	t.Logf("%d seeds in %v: %+v", played, time.Since(began).Round(time.Second), sum)
}

// playSeed plays the schedule of a seed, and fails the test if it has a finding.
func playSeed(t *testing.T, seed uint64, s *schedule) *result {
	log := &record{}
	r := run(t, s, options{log: log})
	if *printFlag {
		fmt.Printf("fingerprint %d %x\n", seed, log.fingerprint())
	}
	if len(r.found) > 0 {
		t.Errorf("%vfound: %.1200v\nwhat happened, with the logs of the nodes: %s\nrepeat it with: %s\n"+
			"make it short with: go test -run TestShrink ./cluster/sim -sim.seed=%d", s, r.found[0], log.save(seed), again(seed), seed)
	}
	return r
}
