//go:build e2e

// Package advice tests the commands that status and why advise.
package advice

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
