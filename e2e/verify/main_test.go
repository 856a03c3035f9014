//go:build e2e

// Package verify tests comparisons of the copies.
package verify

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
