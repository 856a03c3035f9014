//go:build e2e

// Package storage tests devices and their clients, disks, logs, full syncs and a full /mars.
package storage

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
