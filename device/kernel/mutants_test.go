package kernel

import (
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// TestMutants: each test detects a missed user, or a device that is not fresh.
func TestMutants(t *testing.T) {
	testutil.Long(t)
	for test, mistake := range map[string]overlay.Patch{
		"TestUsersFindTargets": {File: "device/kernel/users.go",
			Old: "f.targets(disks, out)", New: ""},
		"TestDeviceStartsFresh": {File: "device/kernel/connect.go",
			Old: "d.needsReset = true", New: ""},
		"TestHeldOmitsRemovedDevice": {File: "device/kernel/kernel.go",
			Old: "!ok || k.wasRemoved(resource, index)", New: "!ok"},
	} {
		t.Run(test, func(t *testing.T) { testutil.Detects(t, mistake, "-run="+test) })
	}
}
