package testutil

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/overlay"
)

// Detects checks that the short tests of the current package fail when mistake is built into the product. args select
// the tests.
func Detects(t *testing.T, mistake overlay.Patch, args ...string) {
	t.Helper()
	DetectsIn(t, TierShort, mistake, args...)
}

// DetectsIn is Detects with the tests of the given tier.
func DetectsIn(t *testing.T, tier Tier, mistake overlay.Patch, args ...string) {
	t.Helper()
	flag, err := overlay.Write(t.TempDir(), []overlay.Patch{mistake})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", append([]string{"test", "-vet=off", "-timeout=" + TimeLeft(t).String(), flag, "."}, args...)...)
	cmd.Env = append(os.Environ(), "MARS_TESTS="+tier.String(), "MARS_SOAK=")
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "--- FAIL") {
		t.Errorf("no test fails with this mutant: %v\n%s", err, out)
	}
}

// TimeLeft returns how long t may still run; 0 if it has no limit. The default limit of go test is too short for a busy
// machine.
func TimeLeft(t *testing.T) time.Duration {
	deadline, limited := t.Deadline()
	if !limited {
		return 0
	}
	return max(time.Until(deadline), time.Second)
}
