//go:build e2e

// Package pools tests disks that marsd makes, moves and deletes.
package pools

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
