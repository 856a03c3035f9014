//go:build e2e

// Package power tests power cuts and killed daemons.
//
// Power cuts are simulated: /mars and the disk of a node are disks of package crashdisk. The node starts again with
// contents that these disks could have had at any moment of the run.
//
// The files engine_* crash an engine without marsd. Its process reports each step, so that the crashes can be aimed at
// direct appends and at batches of writeback.
package power

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) {
	if os.Getenv(engineVariable) != "" {
		os.Exit(m.Run())
	}
	os.Exit(rig.Main(m))
}
