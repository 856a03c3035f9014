package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// TestRepeatable: a seed gives the same trace and the same logs in another process, whichever seeds were played before it.
func TestRepeatable(t *testing.T) {
	testutil.Long(t)
	seeds := testutil.ByTier(0, 10, 100)
	binary, err := build(testutil.Toolchain(t), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	fingerprints := func(shares int) map[string]string { // by seed
		found := map[string]string{}
		for i := range shares {
			out, err := exec.Command(binary, "-test.run=^TestSim$", "-sim.fingerprints", fmt.Sprint("-sim.seeds=", seeds), fmt.Sprintf("-sim.share=%d/%d", i, shares)).CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			for line := range strings.Lines(string(out)) {
				if f := strings.Fields(line); len(f) == 3 && f[0] == "fingerprint" {
					found[f[1]] = f[2]
				}
			}
		}
		return found
	}
	first, second := fingerprints(1), fingerprints(5)
	if n := len(slices.Compact(slices.Sorted(maps.Values(first)))); n != seeds {
		t.Fatalf("%d different fingerprints of %d seeds", n, seeds)
	}
	for seed, want := range first {
		if second[seed] != want {
			t.Errorf("seed %s has run differently in another process", seed)
		}
	}
}

// mutantsOfE2E show only with real programs, so the tests in e2e run them.
var mutantsOfE2E = []string{
	"merge-loses-blocks", "image-lacks-changes", "past-never-expires", "tombstones-stay",
	"logs-not-synced", "dirs-not-synced", "sync-reads-stay-cached", "first-part-left-out",
}

// TestProductMutants runs the product with one mistake at a time. The simulation must detect each of them.
func TestProductMutants(t *testing.T) {
	testutil.Long(t)
	binary, err := build(testutil.Toolchain(t), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, mutant := range mutants.Product {
		m := mutant.Name
		if slices.Contains(mutantsOfE2E, m) || mutants.Has(mutants.StoredData, m) {
			continue
		}
		t.Run(m, func(t *testing.T) {
			cmd := exec.Command(binary, "-test.run=^TestProductMutant$", "-test.v", "-sim.share=0/1", "-sim.mutant="+m)
			cmd.Dir, cmd.Env = "..", append(os.Environ(), mutants.Select(m))
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			t.Logf("%s", out)
		})
	}
}
