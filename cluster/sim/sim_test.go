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
	"slices"
	"testing"

	"mars/internal/testkit/testutil"
	"mars/transport"
)

var (
	shareFlag  = flag.String("sim.share", "", "I/N: every N-th seed from the I-th on, on one processor; for the exact build")
	ignoreFlag = flag.String("sim.ignore", "", "go on after findings of these rules, separated by commas, to see what follows from them")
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
	testutil.ExchangeKeysCheaply()
	testutil.CollectGarbageRarely()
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

// once runs a test in only one of the processes of package exact.
func once(t *testing.T) {
	t.Helper()
	h := fnv.New64()
	h.Write([]byte(t.Name()))
	if h.Sum64()%shares != share {
		t.Skip("another process runs this test")
	}
}

// TestSim plays seeds with one round.
func TestSim(t *testing.T) {
	family{seed: func(n uint64) uint64 { return n }, short: 4, fixed: fixedSeeds, faulty: faulty}.test(t)
}

// TestStories plays each schedule that has led to a fault, in several variants.
func TestStories(t *testing.T) {
	sample := []string{restoredPrimary, clonedPrimary, exchangedDisk}
	var seeds []uint64
	for _, st := range stories {
		if !testutil.Short() || slices.Contains(sample, st.about) {
			seeds = append(seeds, variantsOf(st.about, testutil.ByTier[uint64](1, 3, 8))...)
		}
	}
	play(t, seeds)
}

// variantsOf returns the seeds of the first n variants of a story.
func variantsOf(about string, n uint64) (seeds []uint64) {
	for v := range n {
		seeds = append(seeds, storySeed(about, v))
	}
	return seeds
}

// faulty has the seeds above fixedSeeds that have found a fault. Each fault of the product has one story.
var faulty = slices.Concat(oldFaulty, []uint64{
	718, 797, 1798330828038674394, 1798330828038675361, 1798330828038675952, 1798925472673438949,
})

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

// fixedSeeds is the number of first seeds whose schedules stay as they are.
const fixedSeeds = 200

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
	s.wrongFailovers += o.wrongFailovers
	s.compared += o.compared
	s.followed += o.followed
	s.took += o.took
	s.succeeded, s.demanded = addCounts(s.succeeded, o.succeeded), addCounts(s.demanded, o.demanded)
}

func addCounts(sum, counts map[string]int) map[string]int {
	if sum == nil {
		sum = map[string]int{}
	}
	for name, count := range counts {
		sum[name] += count
	}
	return sum
}

// again returns the command that repeats a seed, exactly if this build can.
func again(seed uint64) string {
	if *shareFlag == "" {
		return fmt.Sprintf("go test -count=20 -failfast -run TestSim/seed ./cluster/sim -sim.seed=%d", seed)
	}
	return fmt.Sprintf("go run ./cluster/sim/exact -test.run TestSim$ -sim.seed=%d", seed)
}

func replay(t *testing.T, seed uint64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	if isScenario(seed) {
		playScenarioSeed(t, seed)
		return
	}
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

// tempName matches the part of a name that depends on the process: that of a temporary link, or of a file in the inbox
// of the event log.
var tempName = regexp.MustCompile(`\.tmp\.\d+-\w*|/inbox/[-.\w]+`)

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
