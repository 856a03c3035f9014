//go:build e2e

package rig

import (
	"path/filepath"
	"sync"
	"testing"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// build builds marsd and marsadm into dir.
func build(dir string, flags ...string) error {
	return realnode.Build(dir, flags, realnode.Marsd, realnode.Marsadm)
}

// buildOnDemand returns a function that builds programs without the race detector into a directory below bin, at its
// first call, and returns that directory.
func buildOnDemand(name string, buildInto func(dir string) error) func(t testing.TB) string {
	once := sync.OnceValue(func() error { return buildInto(filepath.Join(Bin, name)) })
	return func(t testing.TB) string {
		t.Helper()
		if err := once(); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(Bin, name)
	}
}

var (
	unracedBin = buildOnDemand("plain", func(dir string) error { return build(dir) })
	VariantBin = buildOnDemand("variants", buildVariants)
)

// PlainBin returns the directory of programs without the race detector.
func PlainBin(t testing.TB) string {
	t.Helper()
	if testutil.Race() {
		return unracedBin(t)
	}
	return Bin
}
