//go:build e2e

// Package released tests trees, logs and nodes of the released versions.
package released

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
