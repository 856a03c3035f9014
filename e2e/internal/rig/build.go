package rig

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// build builds marsd and marsadm into dir.
func build(dir string, flags ...string) error {
	return realnode.Build(dir, flags, realnode.Marsd, realnode.Marsadm)
}

// buildOnDemand returns a function that builds programs without the race detector into a directory below bin, at its
// first call, and returns that directory.
func buildOnDemand(name string, patches func() ([]overlay.Patch, error)) func(t testing.TB) string {
	once := sync.OnceValue(func() error {
		list, err := patches()
		if err != nil {
			return err
		}
		if list == nil {
			return build(filepath.Join(Bin, name))
		}
		sources, err := os.MkdirTemp(Bin, "patches")
		if err != nil {
			return err
		}
		flag, err := overlay.Write(sources, list)
		if err != nil {
			return err
		}
		return build(filepath.Join(Bin, name), flag)
	})
	return func(t testing.TB) string {
		t.Helper()
		if err := once(); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(Bin, name)
	}
}

var (
	unracedBin = buildOnDemand("plain", func() ([]overlay.Patch, error) { return nil, nil })
	VariantBin = buildOnDemand("variants", variantPatches)
)

// PlainBin returns the directory of programs without the race detector.
func PlainBin(t testing.TB) string {
	t.Helper()
	if testutil.Race() {
		return unracedBin(t)
	}
	return Bin
}
