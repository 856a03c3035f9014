//go:build e2e

// Package membership tests nodes that join, leave, or are cloned, rebuilt or restored.
package membership

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
