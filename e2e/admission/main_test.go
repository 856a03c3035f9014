//go:build e2e

// Package admission tests keys, tokens, backup nodes and the secret.
package admission

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
