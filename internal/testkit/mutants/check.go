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
	// LongForms also runs the tests as make test-all does, for a mutant that their short forms miss.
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
		c := checker{Group: g, program: program, passed: map[trial]bool{}}
		for _, m := range g.Mutants {
			t.Run(m.Name, func(t *testing.T) {
				if g.Needs != nil {
					g.Needs(t)
				}
				c.detect(t, m)
			})
		}
	}
}

// trial is a choice of tests, and the tier in which they run.
type trial struct {
	pattern string
	tier    testutil.Tier
}

// checker runs the mutants of a group.
type checker struct {
	Group
	program string
	passed  map[trial]bool // without a mutant
}

// detect fails unless a trial fails with the mutant, and passes without it. The short forms run first, because they
// notice most mutants in a fraction of the time.
func (c checker) detect(t *testing.T, m Mutant) {
	tests := trial{pattern: cmp.Or(m.Run, c.Run), tier: testutil.TierShort}
	out, err := c.run(t, tests, m.Name)
	if err == nil && c.LongForms {
		tests.tier = testutil.TierAll
		out, err = c.run(t, tests, m.Name)
	}
	if !bytes.Contains(out, []byte("--- FAIL")) {
		t.Fatalf("no test notices the mutant: %v\n%s", err, out)
	}
	if bytes.Contains(out, []byte("panic:")) && !m.Panics {
		t.Fatalf("the mutant panics:\n%s", out)
	}
	if c.passed[tests] {
		return
	}
	if out, err := c.run(t, tests, ""); err != nil {
		t.Fatalf("without a mutant: %v\n%s", err, out)
	}
	c.passed[tests] = true
}

// run runs the tests until the first failure.
func (c checker) run(t *testing.T, tests trial, mutant string) (output []byte, err error) {
	flags := []string{"-test.run=" + tests.pattern, "-test.failfast", "-test.timeout=" + timeLeft(t).String()}
	cmd := exec.Command(c.program, append(flags, c.Flags...)...)
	cmd.Env = append(os.Environ(), selector+"="+mutant, "MARS_TESTS="+tests.tier.String(), "MARS_SEED=1", "MARS_SOAK=")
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
