package shutdown

import (
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// TestMutants: each test detects a shutdown that loses writes or does not end.
func TestMutants(t *testing.T) {
	testutil.Long(t)
	for test, mistake := range map[string]overlay.Patch{
		"TestRelease/slow_unit": {File: "cmd/internal/shutdown/shutdown.go",
			Old: "if unitsStop(ctx) {", New: "if unitsStop(ctx) && false {"},
		"TestRelease/process_can_still_need": {File: "cmd/internal/shutdown/shutdown.go",
			Old: "r.awaitProcesses(ctx)", New: ""},
		"TestRelease/ignores_SIGTERM": {File: "cmd/internal/shutdown/shutdown.go",
			Old: "r.signal(p.PID, syscall.SIGKILL)", New: ""},
		"TestRelease/busy_loop": {File: "cmd/internal/shutdown/shutdown.go",
			Old: "r.flush()", New: ""},
		"TestLockHolderEndsWithItsUnit": {File: "cmd/internal/shutdown/lock.go",
			Old: "return found", New: "return found && false"},
	} {
		t.Run(test, func(t *testing.T) { testutil.Detects(t, mistake, "-run="+test) })
	}
}
