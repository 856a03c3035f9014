//go:build e2e

// Package pitr tests snapshots, moments of the past, and rewinds.
package pitr

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
