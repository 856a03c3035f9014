package mutants

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// Group has mutants that the same tests must notice.
type Group struct {
	// Run is a pattern of those tests.
	Run string
	// Flags are further flags of the test program.
	Flags []string
	// LongForms runs the tests as make test-all does. Otherwise their short forms must be enough.
	LongForms bool
	// Needs skips the group where its tests cannot run, or take too long.
	Needs func(t *testing.T)

	Mutants []Mutant
}

// Check builds the tests of the current package once, with all mutants of the groups. It fails unless the tests pass
// without a mutant, and fail with each. The short tier only checks that the mutants still fit the sources.
func Check(t *testing.T, groups ...Group) {
	var all []Mutant
	for _, g := range groups {
		all = append(all, g.Mutants...)
	}
	patches, err := Patches(all)
	if err != nil {
		t.Fatal(err)
	}
	if testutil.Short() {
		return
	}
	program := build(t, patches)
	for _, g := range groups {
		passed := map[string]bool{} // the patterns whose tests have passed without a mutant
		for _, m := range g.Mutants {
			t.Run(m.Name, func(t *testing.T) {
				if g.Needs != nil {
					g.Needs(t)
				}
				pattern := cmp.Or(m.Run, g.Run)
				if !passed[pattern] {
					if out, err := g.run(t, program, pattern, ""); err != nil {
						t.Fatalf("without a mutant: %v\n%s", err, out)
					}
					passed[pattern] = true
				}
				g.detect(t, program, pattern, m)
			})
		}
	}
}

// detect fails unless a test fails with the mutant.
func (g Group) detect(t *testing.T, program, pattern string, m Mutant) {
	out, err := g.run(t, program, pattern, m.Name)
	if !bytes.Contains(out, []byte("--- FAIL")) {
		t.Errorf("no test notices the mutant: %v\n%s", err, out)
	}
	if bytes.Contains(out, []byte("panic:")) && !m.Panics {
		t.Errorf("the mutant panics:\n%s", out)
	}
}

// run runs the tests that match pattern until the first failure.
func (g Group) run(t *testing.T, program, pattern, mutant string) (output []byte, err error) {
	tier := testutil.TierShort
	if g.LongForms {
		tier = testutil.TierAll
	}
	flags := []string{"-test.run=" + pattern, "-test.failfast", "-test.timeout=" + timeLeft(t).String()}
	cmd := exec.Command(program, append(flags, g.Flags...)...)
	cmd.Env = append(os.Environ(), selector+"="+mutant, "MARS_TESTS="+tier.String(), "MARS_SEED=1", "MARS_SOAK=")
	return cmd.CombinedOutput()
}

// build compiles the tests of the current package with the patches, and returns the program.
func build(t *testing.T, patches []overlay.Patch) (program string) {
	flag, err := overlay.Write(t.TempDir(), patches)
	if err != nil {
		t.Fatal(err)
	}
	program = filepath.Join(t.TempDir(), "test")
	out, err := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", flag, "-o", program).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// timeLeft returns how long t may still run; 0 if it has no limit. The default limit of go test is too short for a busy
// machine.
func timeLeft(t *testing.T) time.Duration {
	deadline, limited := t.Deadline()
	if !limited {
		return 0
	}
	return max(time.Until(deadline), time.Second)
}
