//go:build e2e

// Package volumes tests several volumes in one resource.
package volumes

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
