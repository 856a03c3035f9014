package shutdown

import (
	"testing"

	"mars/internal/testkit/mutants"
)

// releaseMutants: each test detects a shutdown that loses writes or does not end.
var releaseMutants = mutants.Group{
	Mutants: []mutants.Mutant{
		{Name: "a slow unit is not awaited", Run: "TestRelease/slow_unit",
			In: "shutdown.awaitUnits", Old: "if unitsStop(ctx) {", New: "if unitsStop(ctx) && false {"},
		{Name: "processes are not awaited", Run: "TestRelease/process_can_still_need",
			In: "shutdown.releaseOn", Old: "r.awaitProcesses(ctx)", New: ""},
		{Name: "no process is killed", Run: "TestRelease/ignores_SIGTERM",
			In: "shutdown.release.endProcesses", Old: "r.signal(p.PID, syscall.SIGKILL)", New: ""},
		{Name: "nothing is flushed", Run: "TestRelease/busy_loop", In: "shutdown.releaseOn", Old: "r.flush()", New: ""},
		{Name: "the holder of a lock is not found", Run: "TestLockHolderEndsWithItsUnit",
			In: "shutdown.lockHolderAfter", Old: "return found", New: "OLD && false"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, releaseMutants)
}
