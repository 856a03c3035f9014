// Package mutants builds several mistakes into the tests of one package, so that they share one compilation.
package mutants

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// Mutant replaces the text Old of a file with New. In New, OLD stands for that text, and ON for the condition that the
// mutant is active.
type Mutant = struct{ Name, File, Old, New string }

// Check fails unless the tests of the current package that match pattern pass without a mutant, and fail with each of
// list. dir is the directory of that package, relative to the root of the module.
func Check(t *testing.T, dir, pattern string, list []Mutant) {
	t.Helper()
	program := build(t, dir, list)
	run := func(mutant string, tier testutil.Tier) ([]byte, error) {
		cmd := exec.Command(program, "-test.run="+pattern, "-test.failfast", "-test.timeout="+testutil.TimeLeft(t).String())
		cmd.Env = append(os.Environ(), "MARS_MUTANT="+mutant, "MARS_TESTS="+tier.String(), "MARS_SEED=1")
		return cmd.CombinedOutput()
	}
	if out, err := run("", testutil.TierShort); err != nil {
		t.Fatalf("without a mutant: %v\n%s", err, out)
	}
	for _, m := range list {
		out, err := run(m.Name, testutil.TierAll) // a random test ends at its first failure
		if !bytes.Contains(out, []byte("--- FAIL")) || bytes.Contains(out, []byte("panic:")) {
			t.Errorf("no test notices that %s: %v\n%s", m.Name, err, out)
		}
	}
}

// selectorOf returns the file from which the package in dir learns the active mutant.
func selectorOf(dir string) overlay.Patch {
	text := fmt.Sprintf(`package %s; import "os"; var activeMutant = os.Getenv("MARS_MUTANT")`, path.Base(dir))
	return overlay.Patch{File: path.Join(dir, "mutant.go"), New: text}
}

// build compiles the tests with all mutants, and returns the program. The variable MARS_MUTANT activates one of them.
func build(t *testing.T, dir string, list []Mutant) (program string) {
	t.Helper()
	var patches []overlay.Patch
	for _, m := range list {
		file := path.Join(dir, m.File)
		selector := selectorOf(path.Dir(file))
		if !slices.Contains(patches, selector) {
			patches = append(patches, selector)
		}
		text := strings.NewReplacer("OLD", m.Old, "ON", fmt.Sprintf("(activeMutant == %q)", m.Name)).Replace(m.New)
		patches = append(patches, overlay.Patch{File: file, Old: m.Old, New: text})
	}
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
