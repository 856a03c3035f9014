package testutil

import "runtime/debug"

// CollectGarbageRarely trades memory for processor time, as the make targets do for all tests. Call it from the TestMain
// of a package whose tests allocate much and keep little.
func CollectGarbageRarely() { debug.SetGCPercent(400) }
