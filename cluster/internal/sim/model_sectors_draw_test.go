package sim

import (
	"fmt"
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// sectorSeeds is the first seed with single bad sectors and flipped bits. The range ends at serviceSeeds.
const sectorSeeds = 240_000_000

func (s *scenario) drawsSectors() bool { return s.seed >= sectorSeeds && s.seed < serviceSeeds }

// TestScenariosOfSectors plays scenarios with these faults around joins, moves, rewinds and backups.
func TestScenariosOfSectors(t *testing.T) {
	nth := func(n uint64) uint64 { return sectorSeeds + n%(serviceSeeds-sectorSeeds) }
	family{seed: nth, fixed: 6, onlyFixed: true}.test(t)
}

// Negative control: the model notices a lost sector that is served, restored as if it was whole, or never healed.
func TestLostSectorMutants(t *testing.T) {
	testutil.Long(t)
	for name, mistake := range map[string]overlay.Patch{
		"sync-forgets-loss":   {File: "device/internal/syncer/lost.go", Old: "chunk.MarkLost(gone,", New: "chunk.MarkLost(nil,"},
		"backup-forgets-loss": {File: "cluster/internal/daemon/archiver/upload.go", Old: "h.Lost = img.Lost", New: "h.Lost = nil"},
		"return-heals-nothing": {
			File: "cluster/internal/planning/lostplan/plan.go", Old: "changed || !facts.Pausing", New: "false"},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.DetectsIn(t, testutil.TierAll, mistake, "-run=TestScenarioFiles/sector-of-absent-member")
		})
	}
}

// sectorSteps draws a bad sector or a flipped bit, with the commands that meet it.
func (d drawer) sectorSteps() string {
	draws := []func() string{d.wornSteps, d.rot, d.unseenRot, d.failingDisk}
	return draws[d.rng.IntN(len(draws))]()
}

// wornSteps draws the step "sectors".
func (d drawer) wornSteps() string {
	step := "heal\nsectors"
	for range 3 + d.rng.IntN(4) {
		where := d.pick(onPrimary, onSecondary, onAll, onAll, onPresent)
		operation := d.pick("join", "move", "resync", "handover", "rewind", "backup", "backup", "power-loss", "write",
			"small-write", "flip-own-log", "flip-copied-log")
		if where == onPresent {
			operation = d.pick("join", "backup")
		}
		step += fmt.Sprintf(" %s:%d:%s", where, d.rng.IntN(wornBlocks), operation)
	}
	return step
}
