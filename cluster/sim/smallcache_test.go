package sim

import (
	"strings"
	"testing"

	"mars/internal/sys/pagecache"
	"mars/internal/testkit/testutil"
)

// A log stays in memory only while it grows by half a block in a second. The devices of the simulation are too small for
// that, so some seeds of each range scale the blocks down.

// smallCache is a budget with 16 blocks of 16 KiB.
const smallCache = 512 << 10

// Of each million seeds, smallCacheSeeds from firstSmallCache on have a small cache.
const (
	firstSmallCache = 555_000
	smallCacheSeeds = 1000
)

func hasSmallCache(seed uint64) bool {
	inMillion := seed % 1_000_000
	return inMillion >= firstSmallCache && inMillion < firstSmallCache+smallCacheSeeds
}

// newSmallCache returns the budget for one run of marsd.
func (w *world) newSmallCache() *pagecache.Budget {
	budget := pagecache.New(smallCache)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.budgets = append(w.budgets, budget)
	return budget
}

// checkBuffersFreed checks after the end of all nodes that each loan of a block was returned.
func (w *world) checkBuffersFreed() {
	for _, budget := range w.budgets {
		if left := pagecache.BufferBytes(budget); left != 0 {
			w.violation("P12-memory", "a marsd has never freed %d bytes of its recent log", left)
		}
	}
}

// directLog returns after the end of all nodes how many fetched bytes they have written from the blocks of a small cache.
func (w *world) directLog() (bytes int64) {
	for _, budget := range w.budgets {
		bytes += pagecache.UsageOf(budget).DirectLog
	}
	return bytes
}

// TestSmallCacheSeeds plays seeds of all ranges with the recent log in memory.
func TestSmallCacheSeeds(t *testing.T) {
	ranges := []uint64{0, roundSeeds, volumeSeeds, scenarioSeeds, attachmentSeeds, lifeSeeds, diskSeeds,
		autoSeeds, clusterSeeds, strainSeeds, absenceSeeds, serviceSeeds, sectorSeeds}
	count := uint64(len(ranges))
	nth := func(n uint64) uint64 { return ranges[n%count] + firstSmallCache + n/count%smallCacheSeeds }
	family{seed: nth, fixed: len(ranges), onlyFixed: true}.test(t)
}

// playSmallCache plays ordinary writes around power cuts with a small cache.
func playSmallCache(t *testing.T, log *record) *result {
	const writes = "write r 0 16\nwrite r 4 12\nwrite r 2 9"
	steps := joinSteps("sleep 2s", writes, "power-cut b", writes, "mend", writes, "power-cut a", "mend", writes)
	s := &scenario{seed: firstSmallCache, nodes: 3, members: 3, steps: strings.Split(steps, "\n")}
	return s.play(t, options{log: log})
}

// With a small cache, ordinary writes reach the secondaries through their memory, also around power cuts.
func TestSmallCacheIsUsed(t *testing.T) {
	testutil.Long(t)
	once(t)
	log := &record{}
	r := playSmallCache(t, log)
	if len(r.found) > 0 {
		t.Fatalf("%.1200v\nwhat happened: %s", r.found[0], log.save(firstSmallCache))
	}
	if r.directLog == 0 {
		t.Error("no secondary has written its log from memory")
	}
}

// noticeKeptBlocks fails unless the simulation notices a primary that keeps the blocks which it has sent.
func noticeKeptBlocks(t *testing.T) {
	if r := playSmallCache(t, &record{}); len(r.found) == 0 || r.found[0].rule != "P12-memory" {
		t.Errorf("findings %.600v, want memory that is never freed first", r.found)
	}
}
