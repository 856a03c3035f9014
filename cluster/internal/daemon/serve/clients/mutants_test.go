package clients

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// TestMutants: the tests of idle clients notice each mistake in the proof that no answered write is gone.
func TestMutants(t *testing.T) {
	testutil.Long(t)
	const dir = "cluster/internal/daemon/serve/clients/"
	// In new, OLD stands for old, and ON for the condition that the mutant is active.
	mutants := []struct{ name, file, old, new string }{
		{"a write does not wait for the withdrawal", "idle.go", "return promised", "OLD && !ON"},
		{"a write does not restore the boot", "idle.go", "if boot == bootForgotten", "OLD && !ON"},
		{"any sync withdraws the promise", "writes.go", "position.Passed(end, w.promisedAt)", "(ON || OLD)"},
		{"an empty log withdraws the promise", "writes.go", "end.Offset > 0", "(ON || OLD)"},
		{"a restart forgets the promise", "registry.go", "g.inheritPromise()", "if !ON { OLD }"},
		{"a promise counts for any position", "promise.go", "link.V == end", "(ON && link.State == schema.Present || OLD)"},
	}
	patches := []overlay.Patch{{File: dir + "mutant.go", New: `package clients; import "os"; var mutant = os.Getenv("MARS_MUTANT")`}}
	for _, m := range mutants {
		text := strings.NewReplacer("OLD", m.old, "ON", fmt.Sprintf("(mutant == %q)", m.name)).Replace(m.new)
		patches = append(patches, overlay.Patch{File: dir + m.file, Old: m.old, New: text})
	}
	flag, err := overlay.Write(t.TempDir(), patches)
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "test")
	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", flag, "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	run := func(mutant string) ([]byte, error) {
		cmd := exec.Command(program, "-test.run=^TestIdleClient", "-test.timeout="+testutil.Patience.String())
		cmd.Env = append(os.Environ(), "MARS_MUTANT="+mutant)
		return cmd.CombinedOutput()
	}
	if out, err := run(""); err != nil {
		t.Fatalf("without a mutant: %v\n%s", err, out)
	}
	for _, m := range mutants {
		out, err := run(m.name)
		if !bytes.Contains(out, []byte("--- FAIL")) || bytes.Contains(out, []byte("panic:")) {
			t.Errorf("no test notices that %s: %v\n%s", m.name, err, out)
		}
	}
}
