//go:build e2e

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestProgramWithLibrary: a program of 30 lines in another module creates a resource, joins it and hands it over with
// package admin.
func TestProgramWithLibrary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	repository, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := rig.WorkDir(t)
	rig.CopyFile("testdata/handover/main.go", filepath.Join(dir, "main.go"))
	rig.CopyFile("../../go.sum", filepath.Join(dir, "go.sum"))
	rig.WriteFile(t, filepath.Join(dir, "go.mod"), 0o644, fmt.Sprintf("module example.org/handover\n\nrequire mars v0.0.0\n\nreplace mars => %s\n", repository))
	cmd := exec.Command("go", "run", "-mod=mod", ".", a.Root(), b.Root())
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	if out, err := cmd.Output(); err != nil || string(out) != "Primary "+b.Socket("r0")+"\n" {
		t.Fatalf("%v: %s", err, out)
	}
	rig.WriteAt(t, b, 0, 'B')
}
