package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/internal/testkit/crashfs"
)

var scenarioFlag = flag.String("sim.scenario", "", "TestScenarioFiles plays only this file, and keeps the logs of its nodes")

// Seeds from scenarioSeeds to volumeSeeds draw a scenario. Those from attachmentSeeds on also draw openings and users.
// Those from lifeSeeds on draw renewals, kills and an absent marsd, and only every fourth of them draws openings.
const scenarioSeeds, attachmentSeeds, lifeSeeds = 300_000_000, 350_000_000, 375_000_000

const (
	scenarioSize   = 72 << 10  // of the device at first; pools refuse a smaller one
	scenarioDisk   = 128 << 10 // size of each disk that is not in a pool
	scenarioLength = 40        // steps that a seed draws
	scenarioHeader = "cluster nodes=%d members=%d seed=%d"
)

// scenario is a cluster with a list of steps: commands, writes and faults. Its text has one step a line.
type scenario struct {
	seed           uint64
	nodes, members int
	steps          []string
	length         int  // the run draws further steps until there are so many
	allValid       bool // each command would succeed if it were not killed
}

func isScenario(seed uint64) bool { return seed >= sectorSeeds && seed < volumeSeeds }

// mixesAll reports whether some seeds of the range also draw openings, and the life of replicas.
func (s *scenario) mixesAll() bool {
	return s.drawsAuto() || s.drawsCluster() || s.drawsAbsence() || s.drawsService()
}

func (s *scenario) drawsLife() bool { return s.seed >= lifeSeeds || (s.mixesAll() && s.seed%7 == 0) }

func (w *world) drawsLife() bool { return w.model != nil && w.model.scenario.drawsLife() }

func (s *scenario) drawsAttachments() bool {
	return (s.seed >= attachmentSeeds && (!s.drawsLife() || s.seed%8 < 2)) || (s.mixesAll() && s.seed%3 == 0)
}

func newScenario(seed uint64) *scenario {
	r := rand.New(rand.NewPCG(seed, 0x7363656e))
	s := &scenario{seed: seed, nodes: []int{3, 3, 3, 4, 4, 5}[r.IntN(6)], length: scenarioLength}
	s.members = max(2, s.nodes-r.IntN(3))
	if s.drawsAbsence() {
		s.members = max(3, s.members)
	}
	if s.drawsCrowd() {
		s.nodes, s.members, s.length = 3, 2, 1
	}
	return s
}

func (s *scenario) String() string {
	return fmt.Sprintf(scenarioHeader+"\n%s\n", s.nodes, s.members, s.seed, strings.Join(s.steps, "\n"))
}

// parseScenario is the inverse of String. It leaves out empty lines, and comments that begin with "#".
func parseScenario(text string) (*scenario, error) {
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return line == "" || line[0] == '#' })
	s := &scenario{steps: lines[1:]}
	_, err := fmt.Sscanf(lines[0], scenarioHeader, &s.nodes, &s.members, &s.seed)
	return s, err
}

// play plays the scenario, and adds the steps that it draws.
func (s *scenario) play(t *testing.T, opt options) *result {
	if opt.model == nil {
		opt.model = newModel(s)
	}
	r := run(t, &schedule{seed: s.seed, nodes: s.nodes, members: s.members, disk: scenarioDisk, zeroes: true,
		volumes: volume.Layout{{Len: scenarioSize}, {Len: scenarioDisk - scenarioSize}}, segments: 1,
		clocks: make([]time.Duration, s.nodes), metadata: crashfs.Journaled}, opt)
	r.stats.succeeded, r.stats.demanded = opt.model.succeeded, opt.model.demanded
	if len(r.found) == 0 {
		r.found = s.compareWithoutFailover(t, opt.model.services)
	}
	return r
}

// shrunk returns a shorter scenario with a finding of the same rule, and that finding.
func (s *scenario) shrunk(t *testing.T, found finding) (*scenario, finding) {
	with := func(steps []string) *scenario {
		return &scenario{seed: s.seed, nodes: s.nodes, members: s.members, steps: steps}
	}
	steps := minimize(s.steps, func(steps []string) bool {
		r := with(steps).play(t, options{})
		if same := len(r.found) > 0 && r.found[0].rule == found.rule; !same {
			return false
		}
		found = r.found[0]
		return true
	})
	return with(steps), found
}

// save writes the scenario to a temporary file, with its finding as a comment, and returns the name.
func (s *scenario) save(found finding) string {
	name := filepath.Join(os.TempDir(), fmt.Sprintf("mars-scenario-%d.txt", s.seed))
	comment := "# " + strings.ReplaceAll(found.String(), "\n", "\n# ") + "\n"
	if err := os.WriteFile(name, []byte(comment+s.String()), 0o600); err != nil {
		return err.Error()
	}
	return name
}

// playScenarioSeed plays the scenario of a seed. After a finding it shortens the scenario, and fails the test.
func playScenarioSeed(t *testing.T, seed uint64) *result {
	s, log := newScenario(seed), &record{}
	r := s.play(t, options{log: log})
	if len(r.found) == 0 {
		return r
	}
	found := r.found[0]
	if *shrinkFlag {
		s, found = s.shrunk(t, found)
	}
	t.Errorf("seed %d: %.1200v\nthe whole run, with the logs of the nodes: %s\nits steps, which belong into testdata/scenarios: %s",
		seed, found, log.save(seed), s.save(found))
	return r
}

// TestScenarios plays scenarios that seeds draw. Every third one has openings. The short tier draws only one of
// TestScenariosOfLife.
func TestScenarios(t *testing.T) {
	nth := func(n uint64) uint64 {
		if n%3 == 0 {
			return attachmentSeeds + n/3%(lifeSeeds-attachmentSeeds)
		}
		return scenarioSeeds + (n-n/3)%(attachmentSeeds-scenarioSeeds)
	}
	faulty := []uint64{301389558, 311770703, 327146389, 327146477, 312033368, 345405724, 349532423, 350000135, 350000154}
	family{seed: nth, fixed: 30, faulty: faulty, onlyFixed: true}.test(t)
}

// TestScenariosOfLife plays scenarios in which replicas and resources also end and begin again.
func TestScenariosOfLife(t *testing.T) {
	nth := func(n uint64) uint64 { return lifeSeeds + n%(volumeSeeds-lifeSeeds) }
	faulty := []uint64{nth(33), nth(55), nth(61), nth(1144), 376901110, 393912357, 396103075, 388720575, 388720634, 395035292}
	family{seed: nth, short: 1, fixed: 12, faulty: faulty, onlyFixed: true}.test(t)
}

// shortScenarios names the files that the short tier plays: one or two for each feature.
var shortScenarios = []string{
	"absence-power-cut",
	"advice-without-primary",
	"archive-continues",
	"auto-burst-sync",
	"auto-partition",
	"auto-partition-sync",
	"clone",
	"cluster-life",
	"copy-before-gap-syncs",
	"crowd-lossy-failover",
	"disk-fails-across-restart",
	"disk-of-primary-outvoted",
	"leave-with-only-mark",
	"loss-changed-mode",
	"loss-ordinary",
	"loss-stored-heartbeat",
	"move-takes-past-along",
	"namesake-is-filled",
	"rejoin-by-log",
	"renewal-under-client",
	"replace-silent-member",
	"restart-loses-unpublished-end",
	"rewind-to-snapshot",
	"sector-of-absent-member",
	"service-handover",
	"site-relay-fails",
	"sync-failover-unconfirmed-write",
}

// scenarioName returns the name of the subtest for a file.
func scenarioName(file string) string { return strings.TrimSuffix(filepath.Base(file), ".txt") }

// TestScenarioFiles plays the scenarios that have found a fault, and the failures under an opening.
func TestScenarioFiles(t *testing.T) {
	sample := shortScenarios
	files, _ := filepath.Glob("testdata/scenarios/*.txt")
	if *scenarioFlag != "" {
		files = strings.Split(*scenarioFlag, ",")
		sample = lists.Map(files, scenarioName)
	}
	if len(files) == 0 {
		t.Fatal("no scenario was found")
	}
	cases := newCases(t, sample...)
	for _, file := range files {
		name := scenarioName(file)
		cases.run(name, func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			s, err := parseScenario(string(text))
			if err != nil {
				t.Fatal(err)
			}
			log := &record{}
			r := s.play(t, options{log: log})
			if len(r.found) > 0 && *scenarioFlag != "" && *shrinkFlag {
				short, found := s.shrunk(t, r.found[0])
				t.Logf("a shorter scenario: %s\n%v", short.save(found), short)
			}
			if len(r.found) > 0 {
				t.Errorf("%.1200v\nwhat happened: %s", r.found[0], log.save(name))
			} else if *scenarioFlag != "" {
				t.Logf("what happened: %s", log.save(name))
			}
		})
	}
}
