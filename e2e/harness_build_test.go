package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// build builds marsd and marsadm into dir.
func build(dir string, flags ...string) error {
	args := slices.Concat([]string{"build", "-o", dir + "/"}, flags, []string{"mars/cmd/marsd", "mars/cmd/marsadm"})
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("build %v: %w\n%s", flags, err, out)
	}
	return nil
}

// builds has a function for each directory of patchedBin, which builds its programs once.
var builds sync.Map

// patchedBin returns the directory of programs with changes to their source, and without the race detector. Tests with
// the same patches share one build.
func patchedBin(t testing.TB, patches ...overlay.Patch) string {
	t.Helper()
	dir := filepath.Join(bin, fmt.Sprintf("%.6x", sha256.Sum256(fmt.Append(nil, patches))))
	once, _ := builds.LoadOrStore(dir, sync.OnceValue(func() error { return buildPatched(dir, patches) }))
	if err := once.(func() error)(); err != nil {
		t.Fatal(err)
	}
	return dir
}

func buildPatched(dir string, patches []overlay.Patch) error {
	sources, err := os.MkdirTemp(bin, "patches")
	if err != nil {
		return err
	}
	flag, err := overlay.Write(sources, patches)
	if err != nil {
		return err
	}
	return build(dir, flag)
}

// plainBin returns the directory of programs without the race detector.
func plainBin(t testing.TB) string {
	t.Helper()
	if !testutil.Race() {
		return bin
	}
	return patchedBin(t)
}

// useMutant lets the node run programs in which one of overlay.Mutants is active.
func (n *Node) useMutant(name string) {
	n.t.Helper()
	n.Bin, n.Env = patchedBin(n.t, overlay.MutantPatches()...), append(n.Env, overlay.Select(name))
}

// alwaysFill lets marsd write zeroes after the end of a log from its second sync on.
var alwaysFill = overlay.Patch{File: "logfile/fill.go", Old: "Fill{Syncs: 16, Window: time.Second, PerSync: 128 << 10, Ahead: 2 << 20}", New: "Fill{Syncs: 1, Window: time.Hour, PerSync: 1 << 30, Ahead: 256 << 10}"}
