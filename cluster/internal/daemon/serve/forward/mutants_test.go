package forward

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

// TestMutants: TestModel notices each mistake against the invariants 2 to 5 of model/remote/DESIGN.md.
func TestMutants(t *testing.T) {
	testutil.Long(t)
	const dir = "cluster/internal/daemon/serve/forward/"
	// In new, OLD stands for old, and ON for the condition that the mutant is active.
	mutants := []struct{ name, file, old, new string }{
		{"flushed writes may be lost", "ledger.go", "l.need(l.kept[0].at)", "if !ON { OLD }"},
		{"numbers identify logs", "ledger.go", "slices.Contains(l.seen, end.Log)", "(ON || OLD)"},
		{"a reader continues in any epoch", "ledger.go", "w.Epoch != l.epoch", "!ON && OLD"},
		{"a successor overtakes resent writes", "ledger.go", "w.AwaitsWriter", "!ON && OLD"},
		{"nothing is resent", "ledger.go", "k.at.after(common)", "!ON && OLD"},
		{"a restart forgets answered writes", "ledger.go", "m.needed = l.kept[n-1].at", "if !ON { OLD }"},
		{"local writes may be lost", "requests.go", "c.ledger.need(at)", "if !ON { OLD }"},
		{"an old connection stays", "gate.go", "g.end(previous)", "if !ON { OLD }"},
		{"a running write is overtaken", "gate.go", "err = g.awaitWrites(s.ctx)", "if !ON { OLD }"},
		{"a successor needs no write", "rights.go", "r.sourceEnded(c)", "ON || OLD"},
		{"a predecessor still writes", "rights.go", "r.writer == c.opening", "ON && c.held || OLD"},
		{"a lost right returns", "rights.go", "case (c.held", "OLD && !ON"},
		{"a lost grant is not repeated", "rights.go", "!c.regrant", "(ON || OLD)"},
	}
	patches := []overlay.Patch{{File: dir + "mutant.go", New: `package forward; import "os"; var mutant = os.Getenv("MARS_MUTANT")`}}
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
	run := func(mutant string, tier testutil.Tier) ([]byte, error) {
		cmd := exec.Command(program, "-test.run=^TestModel$", "-test.timeout="+testutil.Patience.String())
		cmd.Env = append(os.Environ(), "MARS_MUTANT="+mutant, "MARS_TESTS="+tier.String(), "MARS_SEED=1")
		return cmd.CombinedOutput()
	}
	if out, err := run("", testutil.TierShort); err != nil {
		t.Fatalf("without a mutant: %v\n%s", err, out)
	}
	for _, m := range mutants {
		out, err := run(m.name, testutil.TierAll) // it ends at the first failure
		if !bytes.Contains(out, []byte("--- FAIL")) || bytes.Contains(out, []byte("panic:")) {
			t.Errorf("the model does not notice that %s: %v\n%s", m.name, err, out)
		}
	}
}
