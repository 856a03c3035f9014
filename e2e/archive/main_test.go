//go:build e2e

// Package archive tests backups, continuous archives and restores.
package archive

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
