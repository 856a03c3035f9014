package e2e

import (
	"os/exec"
	"testing"

	"mars/internal/testkit/overlay"
)

// patchedBin builds marsd and marsadm with changes to their source, and returns the directory of the programs.
func patchedBin(t testing.TB, patches ...overlay.Patch) string {
	t.Helper()
	dir := t.TempDir()
	flag, err := overlay.Write(dir, patches)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", flag, "-o", dir+"/bin/", "mars/cmd/marsd", "mars/cmd/marsadm").CombinedOutput(); err != nil {
		t.Fatalf("build with patches: %v\n%s", err, out)
	}
	return dir + "/bin"
}

// alwaysFill lets marsd write zeroes after the end of a log from its second sync on.
var alwaysFill = overlay.Patch{File: "logfile/fill.go", Old: "Fill{Syncs: 16, Window: time.Second, PerSync: 128 << 10, Ahead: 2 << 20}", New: "Fill{Syncs: 1, Window: time.Hour, PerSync: 1 << 30, Ahead: 256 << 10}"}
