package testutil

import (
	"os"
	"runtime/debug"
)

// CollectGarbageRarely trades memory for processor time, as the make targets do for all tests. Call it from the TestMain
// of a package whose tests allocate much and keep little.
func CollectGarbageRarely() { debug.SetGCPercent(400) }

// ExchangeKeysCheaply lets TLS use only X25519. The default key exchanges take a tenth or more of the time of tests that
// connect many nodes.
func ExchangeKeysCheaply() {
	os.Setenv("GODEBUG", "tlsmlkem=0,tlsdemote256ecc=0")
}
