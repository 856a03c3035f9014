//go:build e2e

// Package services tests packages, systemd, Pacemaker, libvirt, reloads and the examples of the manual.
package services

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
