package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// sectorSeeds is the first seed with single bad sectors and flipped bits. The range ends at serviceSeeds.
const sectorSeeds = 240_000_000

func (s *scenario) drawsSectors() bool { return s.seed >= sectorSeeds && s.seed < serviceSeeds }

// TestScenariosOfSectors plays scenarios with these faults around joins, moves, rewinds and backups.
func TestScenariosOfSectors(t *testing.T) {
	nth := func(n uint64) uint64 { return sectorSeeds + n%(serviceSeeds-sectorSeeds) }
	family{seed: nth, fixed: 6, onlyFixed: true}.test(t)
}

// sectorMutants has the scenario and the rule that notice each mistake of mutants.Product about sectors and bits.
var sectorMutants = map[string]struct{ scenario, rule string }{
	"older-block-served":      {"disk-fails-beside-lagging-replica", "read"},
	"block-not-completed":     {"sector-beside-write-and-flipped-log", "P31-silent"},
	"snapshot-not-rescued":    {"sector-under-rewind", "P31-blocks"},
	"sync-forgets-loss":       {"sector-lost-everywhere", "P31-silent"},
	"backup-forgets-loss":     {"sector-of-absent-member", "P31-silent"},
	"copy-stays-in-its-log":   {"sector-lost-in-moment", "P31-silent"},
	"return-heals-nothing":    {"sector-of-absent-member", "P31-heals"},
	"return-drops-last-copy":  {"sector-returns-by-sync", "P31-heals"},
	"return-keeps-old-sector": {"sector-returns-by-sync", "P31-heals"}, // the checksum refuses the old sector
	"record-not-checked":      {"sector-beside-write-and-flipped-log", "P31-silent"},
	"cut-before-hearing":      {"restart-loses-unpublished-end", "P31-blocks"},
	"short-scan-counts":       {"restart-loses-unpublished-end", "P23"},
	"read-not-checked":        {"checksum-of-two-copies", "read"},
	"source-not-checked":      {"checksum-guards-join", "P31-copied"},
	"repair-without-undo":     {"undo-of-majority", "P31-undo"},
}

// owesSectors reports whether the next steps have to be those of sectorSteps. So each scenario begins with them.
func (d drawer) owesSectors() bool {
	isSectors := func(step string) bool { return strings.HasPrefix(step, "sectors ") }
	return d.scenario.drawsSectors() && (d.sectorsDue || !slices.ContainsFunc(d.scenario.steps, isSectors))
}

// sectorSteps draws a bad sector or a flipped bit, with the commands that meet it; "" if none is possible. It first draws
// the step "heal" alone, to see which faults the healed cluster allows.
func (d drawer) sectorSteps() string {
	d.sectorsDue = !d.sectorsDue
	if d.sectorsDue {
		d.scenario.length++
		return "heal"
	}
	if d.owesSectors() {
		return d.wornSteps()
	}
	draws := []func() string{d.failingDisk}
	if d.obstacleToSectors() == "" {
		draws = append(draws, d.wornSteps)
	}
	if d.mayCorrupt() && d.anyMemberSupplies() {
		draws = append(draws, d.rot, d.unseenRot, d.unseenRot)
	}
	return draws[d.rng.IntN(len(draws))]()
}

// operationsWith returns the operations that are drawn with a fault of the step "sectors".
func operationsWith(fault string) []string {
	const copying = "join move backup clone restore-as rewind-over rewind-beside handover power-loss "
	const writing = "write small-write flip-own-log flip-and-crash flip-copied-log flip-unpublished lose-unpublished "
	return strings.Fields(map[string]string{
		"primary":        copying + writing + "rewind", // a resync would discard the only sound copy
		"secondary":      copying + writing + "rewind resync",
		"all":            copying + writing + "rewind-to-loss resync",
		"down":           "none join backup restart power-loss",
		"outdated":       "none join backup restart", // a crash ends the record of written sectors
		"diverged":       "none backup restart power-loss",
		"flip-primary":   copying,
		"flip-secondary": copying + "resync",
	}[fault])
}

// wornSteps draws the step "sectors".
func (d drawer) wornSteps() string {
	step := "sectors"
	faults := append(slices.Sorted(maps.Keys(wornFaults)), "primary", "all", "all")
	for range 3 + d.rng.IntN(4) {
		fault := d.pick(faults...)
		step += fmt.Sprintf(" %s:%d:%s", fault, d.rng.IntN(wornBlocks), d.pick(operationsWith(fault)...))
	}
	return step
}
