package sim

import (
	"flag"
	"slices"
	"testing"

	"mars/internal/testkit/testutil"
)

// shrinkRuns limits the search for a shorter schedule.
const shrinkRuns = 120

var shrinkFlag = flag.Bool("sim.shrink", true, "shorten each scenario that has a finding")

// minimize removes items from a list while fails is true for the rest: first halves, then single items.
func minimize[T any](list []T, fails func([]T) bool) []T {
	for size := max(1, len(list)/2); size > 0; size /= 2 {
		for at := 0; at < len(list); {
			if rest := slices.Delete(slices.Clone(list), at, min(at+size, len(list))); fails(rest) {
				list = rest
			} else {
				at += size
			}
		}
	}
	return list
}

// shrink removes events while the run still violates the rule. Each schedule has two tries, because some findings
// depend on the order of goroutines.
func shrink(t *testing.T, s *schedule, opt options, rule string) (*schedule, *result) {
	t.Helper()
	var last *result
	left := shrinkRuns
	events := minimize(s.events, func(events []event) bool {
		for range 2 {
			left--
			if left < 0 {
				return false
			}
			if r := run(t, s.with(events), opt); r.has(rule) {
				last = r
				return true
			}
		}
		return false
	})
	return s.with(events), last
}

// TestShrink: with -sim.seed=N it prints a short schedule for a failing seed. Otherwise it shortens the schedule of a
// mutant, which must still be detected.
func TestShrink(t *testing.T) {
	once(t)
	if *seedFlag != 0 {
		s := newSchedule(*seedFlag)
		r := run(t, s, options{})
		if len(r.found) == 0 {
			t.Fatalf("seed %d has no finding", s.seed)
		}
		s, _ = shrink(t, s, options{}, r.found[0].rule)
		t.Errorf("%vis enough for %v", s, r.found[0])
		return
	}
	testutil.Long(t)
	m := wrapperMutants()[0]
	for seed := uint64(1); ; seed++ {
		s := newSchedule(seed)
		r := run(t, s, m.options())
		if len(r.found) == 0 && seed < maxMutantSeeds {
			continue
		}
		if len(r.found) == 0 {
			t.Fatalf("mutant %q was not detected in %d seeds", m.name, seed)
		}
		if len(s.events) < 4 {
			continue
		}
		short, again := shrink(t, s, m.options(), r.found[0].rule)
		if len(short.events) >= len(s.events) || again == nil {
			t.Errorf("of %d events %d are left, want fewer, and the same finding", len(s.events), len(short.events))
		}
		t.Logf("%d events became %d: %v%v", len(s.events), len(short.events), short, again.found[0])
		return
	}
}
