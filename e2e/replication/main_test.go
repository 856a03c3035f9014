//go:build e2e

// Package replication tests the life of a resource, also on long, slow, cut and faulty lines.
//
// For networks that delay, drop or corrupt data, package faultnet is a proxy between the addresses that two nodes know of
// each other.
package replication

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
