package sim

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// crowdSeeds is the first seed with several resources on a small /mars. The range ends at strainSeeds.
const crowdSeeds = 269_000_000

func (s *scenario) drawsCrowd() bool { return s.seed >= crowdSeeds && s.seed < strainSeeds }

// TestScenariosOfCrowds plays scenarios in which several resources resync at once. The short tier plays only the file
// crowd-lossy-failover.
func TestScenariosOfCrowds(t *testing.T) {
	nth := func(n uint64) uint64 { return crowdSeeds + n%(strainSeeds-crowdSeeds) }
	family{seed: nth, fixed: 3, onlyFixed: true}.test(t)
}

// crowdStep draws the only step of such a scenario.
func (d drawer) crowdStep() string {
	words := []string{"crowd", d.pick("3", "4", "5")}
	for range 2 {
		absence := "absence:" + d.pick("stop", "power-off", "isolate") + ":" + d.pick(slices.Sorted(maps.Keys(troubles))...)
		words = append(words, d.pick(absence, absence, absence, "site", "slow-disk"))
	}
	return strings.Join(words, " ")
}
