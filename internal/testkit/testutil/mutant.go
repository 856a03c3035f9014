package testutil

import (
	"os/exec"
	"strings"
	"testing"

	"mars/internal/testkit/overlay"
)

// Detects checks that the tests of the current package fail when mistake is built into the product. args select the
// tests.
func Detects(t *testing.T, mistake overlay.Patch, args ...string) {
	t.Helper()
	flag, err := overlay.Write(t.TempDir(), []overlay.Patch{mistake})
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("go", append([]string{"test", "-short", "-vet=off", flag, "."}, args...)...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "--- FAIL") {
		t.Errorf("no test fails with this mutant: %v\n%s", err, out)
	}
}
