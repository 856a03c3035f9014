//go:build e2e

// Package cli tests marsadm, its views, scripts, links that are set by hand, and the Go library.
package cli

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
