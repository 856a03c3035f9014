package e2e

import (
	"os"
	"path/filepath"
	"slices"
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
			return build(filepath.Join(bin, name))
		}
		sources, err := os.MkdirTemp(bin, "patches")
		if err != nil {
			return err
		}
		flag, err := overlay.Write(sources, list)
		if err != nil {
			return err
		}
		return build(filepath.Join(bin, name), flag)
	})
	return func(t testing.TB) string {
		t.Helper()
		if err := once(); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(bin, name)
	}
}

var (
	unracedBin = buildOnDemand("plain", func() ([]overlay.Patch, error) { return nil, nil })
	variantBin = buildOnDemand("variants", variantPatches)
)

// plainBin returns the directory of programs without the race detector.
func plainBin(t testing.TB) string {
	t.Helper()
	if testutil.Race() {
		return unracedBin(t)
	}
	return bin
}

// variantPatches returns all changes of the programs that tests need. A variable of the environment activates each of
// them, because a build for each would take a minute.
func variantPatches() ([]overlay.Patch, error) {
	clock, err := clockPatches()
	return slices.Concat(overlay.MutantPatches(), fillPatches, rotationPatches(), clock), err
}

// useVariant lets the node run the programs of variantPatches. env activates the changes.
func (n *Node) useVariant(env ...string) {
	n.t.Helper()
	n.Bin, n.Env = variantBin(n.t), append(n.Env, env...)
}

// alwaysFill lets a variant write zeroes after the end of a log from its second sync on.
const alwaysFill = "ALWAYS_FILL=1"

var fillPatches = []overlay.Patch{
	{File: "logfile/fill.go", Old: "func DefaultFill() Fill {\n",
		New: "func DefaultFill() Fill {\n	if alwaysFill { return Fill{Syncs: 1, Window: time.Hour, PerSync: 1 << 30, Ahead: 256 << 10} }\n"},
	{File: "logfile/alwaysfill.go", New: "package logfile\n\nimport \"os\"\n\nvar alwaysFill = os.Getenv(\"ALWAYS_FILL\") != \"\"\n"},
}

// TestVariantPatchesFit: the sources still have the lines that the long tests change.
func TestVariantPatchesFit(t *testing.T) {
	patches, err := variantPatches()
	if err == nil {
		_, err = overlay.Write(t.TempDir(), patches)
	}
	if err != nil {
		t.Fatal(err)
	}
}
