package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mars/internal/sys/lists"
)

// This file draws strains, and checks P29: without a failure, automatic failover makes nothing worse.

// strainSeeds is the first seed with strains. The range ends at clusterSeeds.
const strainSeeds = 270_000_000

func (s *scenario) drawsStrains() bool { return s.seed >= strainSeeds && s.seed < clusterSeeds }

// TestScenariosOfStrain plays scenarios that begin with strains, and later mix them with all other steps.
func TestScenariosOfStrain(t *testing.T) {
	nth := func(n uint64) uint64 { return strainSeeds + n%(clusterSeeds-strainSeeds) }
	family{seed: nth, fixed: 4, faulty: []uint64{275395044, 277471675}, onlyFixed: true}.test(t)
}

// firstStrains follows autoAttachment.
func (d drawer) firstStrains() string {
	steps := []string{"line " + d.pick("0s", "20ms", "150ms")}
	for range 2 + d.rng.IntN(3) {
		steps = append(steps, d.strain())
	}
	return joinSteps(append(steps, "line 0s")...)
}

func (d drawer) strain() string {
	if d.rng.IntN(8) == 0 {
		return "strain 4s none mark"
	}
	return fmt.Sprintf("strain %s %s %s", d.pick("1s", "4s", "4s", "8s", "8s", "30s"),
		d.pick("none", "none", "none", "primary", "replica", "members", "all"), d.pick("none", "none", "reboot", "witness-off"))
}

// harmlessStep matches the steps after which the runs with and without automatic failover are still alike.
var harmlessStep = regexp.MustCompile(`^(clock|line|sleep|strain|must a: set-(voters|sync-mode|auto-failover)) `)

// compareWithoutFailover plays the first, harmless steps again without automatic failover. It returns in what the
// services of their strains have been worse with it.
func (s *scenario) compareWithoutFailover(t *testing.T, with []service) (found []finding) {
	steps := s.steps
	if end := slices.IndexFunc(steps, func(step string) bool { return !harmlessStep.MatchString(step) }); end >= 0 {
		steps = steps[:end]
	}
	strains := lists.Filter(steps, func(step string) bool { return strings.HasPrefix(step, "strain ") })
	plain := &scenario{seed: s.seed, nodes: s.nodes, members: s.members}
	plain.steps = lists.Filter(steps, func(step string) bool { return !strings.Contains(step, "set-auto-failover") })
	if len(strains) == 0 || len(plain.steps) == len(steps) {
		return nil
	}
	without := newModel(plain)
	if r := plain.play(t, options{model: without}); len(r.found) > 0 {
		r.found[0].text += " (without automatic failover)"
		return r.found
	}
	for i, step := range strains {
		if rule := with[i].worseThan(without.services[i]); rule != "" {
			text := fmt.Sprintf("strain %d, %q, gives %v, but without automatic failover %v", i+1, step, with[i], without.services[i])
			found = append(found, finding{rule: rule, text: text})
		}
	}
	return found
}

// worseThan returns the rule by which a service is worse than that without automatic failover; "" if it is not.
func (s service) worseThan(plain service) string {
	switch {
	case !s.played || !plain.played:
		return "P29-health"
	case s.lost != "" && plain.lost == "":
		return "P29-loss"
	case s.lacks > plain.lacks:
		return "P29-sync"
	case s.pause > plain.pause+s.slack:
		return "P29-pause"
	}
	return ""
}

func (s service) String() string {
	if !s.played {
		return "no healthy cluster"
	}
	return fmt.Sprintf("a pause of %v, %d missing copies, and the loss %q", s.pause, s.lacks, s.lost)
}
