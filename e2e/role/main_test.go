//go:build e2e

// Package role tests handovers, failovers and split brains.
package role

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
