// Package power tests power cuts and killed daemons.
//
// Power cuts are simulated: /mars and the disk of a node are disks of package crashdisk. The node starts again with
// contents that these disks could have had at any moment of the run.
package power

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
