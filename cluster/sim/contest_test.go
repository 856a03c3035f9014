package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/testutil"
)

// contest runs marsadm primary on all nodes at almost the same time, several times.
func contest(w *world) {
	rng := rand.New(rand.NewPCG(w.s.seed, 0x636f6e74))
	w.net.SetAll(faultnet.Link{Delay: 10 * time.Millisecond, Jitter: 10 * time.Millisecond}) // for this long no node knows the designation of another
	w.until(800 * time.Millisecond)                                                          // some data is written
	for round := range 6 {
		w.idle(func() {
			done := make(chan int, len(w.nodes))
			for _, n := range w.nodes {
				after := time.Duration(rng.IntN(60)) * time.Millisecond
				w.work.Go(func() {
					time.Sleep(after)
					code, _ := n.marsadm(commandTime, "primary", string(res))
					done <- code
				})
			}
			won := 0
			for range w.nodes {
				if <-done == 0 {
					won++
				}
			}
			if won == 0 {
				w.violation("handover", "round %d: no node has become primary", round)
			}
		})
		w.until(w.now() + 500*time.Millisecond) // the application writes on the new primary
		w.check(fmt.Sprintf("after round %d", round))
	}
}

func playContest(t *testing.T, seed uint64, hasty bool) *result {
	nodes := 2 + int(seed%2)
	s := &schedule{seed: seed, nodes: nodes, members: nodes, disk: size, clocks: make([]time.Duration, nodes)}
	return run(t, s, options{script: contest, hasty: hasty})
}

// TestContest: if several nodes are designated at once, one of them becomes primary. At no time there are two, and the
// histories do not fork.
func TestContest(t *testing.T) {
	once(t)
	seeds := variants(1, 12, 24)
	for seed := range seeds {
		if r := playContest(t, seed, false); len(r.found) > 0 {
			t.Fatalf("seed %d: %v\n%s", seed, r.found[0], strings.Join(r.trace, "\n"))
		}
	}
}

// TestContestHasty: without waiting for the other members there are two primaries, and the checks detect that.
func TestContestHasty(t *testing.T) {
	testutil.Long(t)
	once(t)
	for seed := range uint64(60) { // about every third one finds it
		if r := playContest(t, seed, true); len(r.found) > 0 {
			t.Logf("seed %d: %v", seed, r.found[0])
			return
		}
	}
	t.Error("the checks have not detected it")
}
