package kernel

import (
	"testing"

	"mars/internal/testkit/mutants"
)

// deviceMutants: each test detects a missed user, or a device that is not fresh.
var deviceMutants = mutants.Group{
	Mutants: []mutants.Mutant{
		{Name: "targets are no users", Run: "TestUsersFindTargets", In: "kernel.files.users", Old: "f.targets(disks, out)", New: ""},
		{Name: "a device keeps its settings", Run: "TestDeviceStartsFresh",
			In: "kernel.Device.connect", Old: "d.needsReset = true", New: ""},
		{Name: "a removed device counts as held", Run: "TestHeldOmitsRemovedDevice",
			In: "kernel.Kernel.Held", Old: "!ok || k.wasRemoved(resource, index)", New: "!ok"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, deviceMutants)
}
