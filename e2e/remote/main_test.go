//go:build e2e

// Package remote tests the device on any node, and live handovers.
package remote

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
