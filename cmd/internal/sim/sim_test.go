package sim

import (
	cryptorand "crypto/rand"
	"crypto/sha256"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
	"mars/transport"
)

var (
	seedFlag   = flag.Uint64("sim.seed", 0, "replay the run of this seed, and keep the logs of its nodes")
	seedsFlag  = flag.Int("sim.seeds", 0, "number of seeds")
	firstFlag  = flag.Uint64("sim.first", 1, "first seed")
	kindFlag   = flag.String("sim.kind", "", "play only seeds with an event of this kind")
	shareFlag  = flag.String("sim.share", "", "I/N: every N-th seed from the I-th on, on one processor; for package exact")
	ignoreFlag = flag.String("sim.ignore", "", "go on after findings of these rules, separated by commas, to see what follows from them")
	printFlag  = flag.Bool("sim.fingerprints", false, "print a fingerprint of the trace and the logs of each seed; for package exact")
)

// share and shares select the seeds that this process plays.
var share, shares uint64 = 0, 1

// identities are created once, because that takes longer than a run.
var identities = map[string]*transport.Identity{}

func TestMain(m *testing.M) {
	flag.Parse()
	if *shareFlag != "" {
		if n, err := fmt.Sscanf(*shareFlag, "%d/%d", &share, &shares); n != 2 || err != nil || share >= shares {
			panic("-sim.share=" + *shareFlag)
		}
		runtime.GOMAXPROCS(1)
	}
	// Post-quantum key exchange and garbage collection would take half of the time.
	os.Setenv("GODEBUG", "tlsmlkem=0")
	debug.SetGCPercent(400)
	dir, err := os.MkdirTemp("", "sim")
	if err != nil {
		panic(err)
	}
	createIdentities(dir)
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

// createIdentities creates the same certificates in each process: their length decides which byte a fault of the network
// hits.
func createIdentities(dir string) {
	system := cryptorand.Reader
	defer func() { cryptorand.Reader = system }()
	cryptorand.Reader = rand.NewChaCha8([32]byte{})
	secret := make(transport.Secret, transport.SecretSize)
	for _, n := range names {
		id, err := transport.NewIdentity(secret, n, filepath.Join(dir, n))
		if err != nil {
			panic(err)
		}
		identities[n] = id
	}
}

// once runs a test in only one of the processes of package exact, and not with the race detector, for which TestSim has
// a sample.
func once(t *testing.T) {
	t.Helper()
	h := fnv.New64()
	h.Write([]byte(t.Name()))
	if h.Sum64()%shares != share {
		t.Skip("another process runs this test")
	}
	if raceEnabled {
		testutil.Long(t)
	}
}

// TestSim plays seeds, which must have no finding: fixed ones in the short tier, and new ones as well in the complete
// suite.
func TestSim(t *testing.T) {
	if *seedFlag != 0 {
		t.Run("seed", func(t *testing.T) { replay(t, *seedFlag) })
		return
	}
	seeds, until := budget(t)
	play(t, seeds, until)
}

// TestStories plays each schedule that has led to a fault, in several variants.
func TestStories(t *testing.T) {
	variants := uint64(8)
	if raceEnabled {
		testutil.Long(t)
		variants = 1
	} else if testing.Short() {
		variants = 2
	}
	var seeds []uint64
	for _, st := range stories {
		for v := range variants {
			if v == 0 && !raceEnabled && isFaultySeed(st) {
				continue // TestSim plays the same run
			}
			seeds = append(seeds, storySeed(st.about, v))
		}
	}
	play(t, seeds, time.Time{})
}

// isFaultySeed reports whether the recorded schedule of a story is still that of a seed in faulty.
func isFaultySeed(st story) bool {
	return slices.Contains(faulty, st.in.seed) && newSchedule(st.in.seed).String() == newSchedule(storySeed(st.about, 0)).String()
}

// faulty has the seeds above fixedSeeds that have found a fault. TestSim always plays them. Each fault has one story.
var faulty = slices.Concat(oldFaulty, []uint64{718, 797, 1798330828038674394, 1798330828038675361, 1798330828038675952})

// oldFaulty has those that found their fault without marsadm failover. They keep their schedules, as the fixed
// seeds do, on which mutants depend.
var oldFaulty = []uint64{
	291, 426, 639, 950, 1306, 1367, 1404, 1563, 1573, 1654, 101249,
	500143, 500245, 500272, 500924, 501091, 501371, 501675,
	7000233, 7000462, 7000636, 7000782, 7000948, 7001261, 7001407, 8000926, 9003558, 9100011, 9100839,
	1798168535853702873, 1798174766967637057, 1798174766967637435, 1798174766967637574, 1798174766967637642, 1798174766967637883,
	1798225372768626597, 1798225372768627068, 1798225372768627469,
	1798239853616162069, 1798239853616162147, 1798239853616162386, 1798239853616163002,
}

const (
	// Beside the faulty seeds, the short tier plays the first shortSeeds. The complete suite plays the first fixedSeeds,
	// and newSeeds more.
	shortSeeds, fixedSeeds, newSeeds = 50, 200, 1800
	// raceSeeds is the number of seeds with the race detector.
	raceSeeds = 6
)

// budget lists the seeds to play: the fixed ones, or those of -sim.seeds or MARS_SIM, which is a number of seeds or a
// duration. After the last seed, play continues with the next numbers until that time is over.
func budget(t *testing.T) (seeds []uint64, until time.Time) {
	count := func(first uint64, n int) {
		for i := range uint64(n) {
			seeds = append(seeds, first+i)
		}
	}
	v := os.Getenv("MARS_SIM")
	switch n, err := strconv.Atoi(v); {
	case *seedsFlag > 0:
		count(*firstFlag, *seedsFlag)
	case v != "" && err == nil:
		count(*firstFlag, n)
	case v != "":
		d, err := time.ParseDuration(v)
		if err != nil {
			t.Fatalf("MARS_SIM=%q: want a number of seeds or a time", v)
		}
		return []uint64{testutil.Seed(t)}, time.Now().Add(d)
	case raceEnabled:
		count(1, raceSeeds)
		if testing.Short() {
			seeds = seeds[:2]
		}
	case testing.Short():
		seeds = slices.Clone(faulty)
		count(1, shortSeeds)
	default:
		seeds = slices.Clone(faulty)
		count(1, fixedSeeds)
		count(testutil.Seed(t), newSeeds)
	}
	return seeds, time.Time{}
}

// play runs seeds in parallel on all cores, and reports each one with a finding.
func play(t *testing.T, seeds []uint64, until time.Time) {
	began := time.Now()
	var mu sync.Mutex
	var sum stats
	played := 0
	next := int(share)
	t.Run("seeds", func(t *testing.T) {
		for i := range runtime.GOMAXPROCS(0) {
			t.Run(fmt.Sprint("core", i), func(t *testing.T) {
				t.Parallel()
				for {
					mu.Lock()
					i := next
					next += int(shares)
					mu.Unlock()
					over := max(0, i-len(seeds)+1)
					if over > 0 && !time.Now().Before(until) {
						return
					}
					seed := seeds[i-over] + uint64(over)
					s := newSchedule(seed)
					if *kindFlag != "" && !slices.ContainsFunc(s.events, func(e event) bool { return e.kind.String() == *kindFlag }) {
						continue
					}
					log := &record{}
					r := run(t, s, options{log: log})
					mu.Lock()
					sum.add(r.stats)
					played++
					mu.Unlock()
					if *printFlag {
						fmt.Printf("fingerprint %d %x\n", seed, log.fingerprint())
					}
					if len(r.found) > 0 {
						t.Errorf("%vfound: %.1200v\nwhat happened, with the logs of the nodes: %s\nrepeat it with: %s, make it short with: go test -run TestShrink ./cmd/internal/sim -sim.seed=%d", s, r.found[0], log.save(seed), again(seed), seed)
					}
				}
			})
		}
	})
	t.Logf("%d seeds in %v: %+v", played, time.Since(began).Round(time.Second), sum)
}

func (s *stats) add(o stats) {
	s.snapshots += o.snapshots
	s.writes += o.writes
	s.acked += o.acked
	s.checks += o.checks
	s.crashes += o.crashes
	s.commands += o.commands
	s.refused += o.refused
	s.dials += o.dials
	s.confirmed += o.confirmed
	s.shown += o.shown
	s.forced += o.forced
	s.splits += o.splits
	s.grown += o.grown
	s.added += o.added
	s.removed += o.removed
	s.emergency += o.emergency
	s.rounds += o.rounds
	s.reversed += o.reversed
	s.judged += o.judged
	s.verified += o.verified
	s.repaired += o.repaired
	s.failovers += o.failovers
	s.takeovers += o.takeovers
	s.compared += o.compared
	s.followed += o.followed
	s.took += o.took
}

// again returns the command that repeats a seed, exactly if this build can.
func again(seed uint64) string {
	if *shareFlag == "" {
		return fmt.Sprintf("go test -count=20 -failfast -run TestSim/seed ./cmd/internal/sim -sim.seed=%d", seed)
	}
	return fmt.Sprintf("go run ./cmd/internal/sim/exact -test.run TestSim$ -sim.seed=%d", seed)
}

func replay(t *testing.T, seed uint64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	s, log := newSchedule(seed), &record{}
	r := run(t, s, options{log: log})
	t.Logf("%vwhat happened, with the logs of the nodes: %s", s, log.save(seed))
	for _, f := range r.found {
		t.Errorf("%v", f)
	}
}

// record keeps the trace of a run and the logs of its nodes in memory. Writing them to a file would make fake time
// depend on real time.
type record struct{ testutil.Log }

// tempName matches the part of the name of a temporary link that depends on the process.
var tempName = regexp.MustCompile(`\.tmp\.\d+-\w*`)

// fingerprint returns a digest of the record.
func (r *record) fingerprint() [sha256.Size]byte {
	return sha256.Sum256([]byte(tempName.ReplaceAllString(r.String(), "")))
}

// save writes the record to a file and returns its name.
func (r *record) save(run any) string {
	name := filepath.Join(os.TempDir(), fmt.Sprintf("mars-sim-%v.log", run))
	if err := os.WriteFile(name, []byte(r.String()), 0o600); err != nil {
		return err.Error()
	}
	return name
}
