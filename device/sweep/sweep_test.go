package sweep

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"mars/device"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) {
	testutil.CollectGarbageRarely()
	goleak.VerifyTestMain(m)
}

const (
	// promised is the minimum number of distinct points that TestSweep visits in the tier soak. The short tier visits a
	// sample, always the same, and the tier all a new one.
	promised, promisedShort, promisedAll = 20000, 700, 7000
	// roundPoints is the approximate number of distinct points in one round over all workloads.
	roundPoints = 43000
	// recoveryCutEvery: in one of so many states the power is cut again during recovery.
	recoveryCutEvery = 4
	// damageEvery: in one of so many states the log is damaged before recovery.
	damageEvery = 8
)

// tally counts the visited states. Two states are the same point if they have the same content of the file system, the
// same number of acknowledgements and the same durability mode.
type tally struct {
	mu             sync.Mutex
	seen           map[point]struct{}
	only           string // the only state to be visited, if set
	states, killed int
	cuts, damaged  int
	recoveryCuts   int
}

type point struct {
	hash uint64
	acks int64
	mode device.Durability
	kill bool
}

// wanted reports whether s is a new point, and counts it.
func (c *tally) wanted(r *run, s *state) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.states++
	if c.seen == nil {
		c.seen = map[point]struct{}{}
	}
	p := point{s.hash, s.acks, r.mode, s.kill}
	if _, old := c.seen[p]; old {
		return false
	}
	c.seen[p] = struct{}{}
	if s.kill {
		c.killed++
	}
	return true
}

func (c *tally) distinct() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.seen) - c.killed
}

// sweepRun executes a run and checks the states that its power cuts have left. It returns the first violation.
func sweepRun(t *testing.T, r *run, c *tally, points *int) (found string) {
	var kept []*state
	r.keep = func(s *state) {
		if (c.only == "" || c.only == s.String()) && c.wanted(r, s) {
			kept = append(kept, s)
		}
	}
	r.execute(t)
	if err := r.checkPauses(); err != nil {
		return err.Error()
	}
	k := newChecker(r)
	if r.mutant != nil && r.mutant.recover != nil {
		k.recover = r.mutant.recover
	}
	if r.mutant != nil && r.mutant.scan != nil {
		k.scan = r.mutant.scan
	}
	for _, s := range kept {
		*points++
		err := k.check(s)
		if err == nil {
			err = k.damage(s)
		}
		s.fs = nil
		if err != nil {
			found = fmt.Sprintf("%v:%v, before %s: %v", r, s, s.op, err)
			if r.mutant == nil {
				found += fmt.Sprintf("\nrepeat it with: MARS_SEED=%d MARS_POINT=%v:%v go test -run TestSweep ./device/sweep", r.seed, r, s)
			}
			break
		}
	}
	c.mu.Lock()
	c.cuts += r.cuts
	c.recoveryCuts += k.cutsOfRecovery
	c.damaged += k.damaged
	c.mu.Unlock()
	return found
}

func workloadNamed(name string) *workload {
	for _, w := range workloads {
		if w.name == name {
			return w
		}
	}
	panic("no workload " + name)
}

// runs returns all combinations of workload, durability mode and metadata mode for one round, and each workload with
// snapshots.
func runs(seed uint64) (list []*run) {
	for _, meta := range []crashfs.Metadata{crashfs.Unordered, crashfs.Journaled} {
		for _, mode := range []device.Durability{device.DurabilityFlush, device.DurabilityAlways, device.DurabilityNone} {
			for _, w := range workloads {
				if !w.secondary || mode == device.DurabilityFlush {
					list = append(list, newRun(seed, w, mode, meta))
				}
			}
		}
		for _, w := range workloads {
			list = append(list, newSnapshotRun(seed, w, meta))
		}
	}
	return list
}

// TestSweep cuts the power at every operation that changes the file system, in every workload, and checks the recovery.
// MARS_SOAK makes it longer. MARS_SEED with MARS_POINT repeats one point.
func TestSweep(t *testing.T) {
	seed := testutil.Seed(t)
	c := &tally{}
	if p := os.Getenv("MARS_POINT"); p != "" {
		replayPoint(t, seed, p)
		return
	}
	points, until := testutil.ByTier(promisedShort, promisedAll, promised), time.Now().Add(testutil.SoakTime(t))
	began := time.Now()
	for round := uint64(0); ; round++ {
		before := c.distinct()
		t.Run(fmt.Sprint("round", round), func(t *testing.T) {
			for _, r := range runs(seed + round) {
				if points < promised {
					r.every = uint64(max(1, roundPoints/points)) // cut the power at one of so many operations
					if r.snapshots {
						r.every *= 5 // these runs have more operations
					}
				}
				t.Run(r.String(), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						n := 0
						if found := sweepRun(t, r, c, &n); found != "" {
							t.Error(found)
						}
					})
				})
			}
		})
		if t.Failed() || c.distinct() == before || (c.distinct() >= points && !time.Now().Before(until)) {
			break
		}
	}
	t.Logf("%d distinct points in %v, of %d states at %d power cuts; also %d kills, %d cuts during recovery, %d damaged logs",
		c.distinct(), time.Since(began).Round(time.Second), c.states, c.cuts, c.killed, c.recoveryCuts, c.damaged)
	if c.distinct() < points && !t.Failed() {
		t.Errorf("%d distinct points, want at least %d", c.distinct(), points)
	}
}

// A workload with the same seed leaves the same states, so a violation can be repeated. The only random influence is
// that of the Go runtime, which chooses between several ready cases of a select, so the test makes up to three
// attempts. With the race detector the runtime also schedules goroutines at random.
func TestDeterministic(t *testing.T) {
	testutil.Long(t)
	if testutil.Race() {
		testutil.Skip(t, "the runtime schedules at random under the race detector")
	}
	seed := testutil.Seed(t)
	for i := range workloads {
		d := ""
		for range 3 {
			if d = firstDifference(states(t, seed, i), states(t, seed, i)); d == "" {
				break
			}
			t.Logf("%s: %s", workloads[i].name, d)
		}
		if d != "" {
			t.Errorf("%s: no two runs of three pairs were the same", workloads[i].name)
		}
	}
}

// states runs a workload and returns the states that every fifth power cut would leave.
func states(t *testing.T, seed uint64, i int) (list []string) {
	r := runs(seed)[i]
	r.every = 5
	r.keep = func(s *state) {
		list = append(list, fmt.Sprint(s, s.op, s.hash, s.acks, s.tick, s.told, s.published))
	}
	synctest.Test(t, func(t *testing.T) { r.execute(t) })
	must(t, r.checkPauses())
	return list
}

func firstDifference(a, b []string) string {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("state %d of %d is %s, and then %s", i, len(a), a[i], b[i])
		}
	}
	if len(a) != len(b) {
		return fmt.Sprintf("%d states, and then %d", len(a), len(b))
	}
	return ""
}

// replayPoint visits one point: WORKLOAD/MODE/METADATA:CUT/POLICY/VARIANT.
func replayPoint(t *testing.T, seed uint64, name string) {
	of, at, _ := strings.Cut(name, ":")
	for _, r := range runs(seed) {
		if r.String() != of {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			n := 0
			if found := sweepRun(t, r, &tally{only: at}, &n); found != "" {
				t.Error(found)
			} else if n == 0 {
				t.Errorf("no state matches %s", at)
			}
		})
		return
	}
	t.Fatalf("MARS_POINT=%q: want WORKLOAD/MODE/METADATA:CUT/POLICY/VARIANT", name)
}
