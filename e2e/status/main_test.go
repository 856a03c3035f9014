//go:build e2e

// Package status tests status, the page and metrics.
package status

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
