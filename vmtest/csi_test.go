//go:build e2e

package vmtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// csiPrograms are those that marscsi runs, beside the programs of each guest.
var csiPrograms = []string{"mount", "umount", "blkid", "fsck", "fsck.ext4", "nbdinfo"}

// withCSI adds marscsi and the tests of package e2e/csi to a machine.
func withCSI(v *VM) {
	build := exec.Command("sh", "-ec", `go build -trimpath -ldflags='-s -w' -o "$0/" mars/cmd/marscsi
		go test -c -tags=e2e -vet=off -trimpath -ldflags='-s -w' -o "$0/" mars/e2e/csi; cp "$1" "$0/initrd"`, v.dir, v.lab.initrd)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		v.t.Fatalf("%v: %s", err, out)
	}
	v.initrd = filepath.Join(v.dir, "initrd")
	f, err := os.OpenFile(v.initrd, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		v.t.Fatal(err)
	}
	defer f.Close()
	m := newImage(f)
	for _, p := range csiPrograms {
		if err := v.lab.addProgram(m, p); err != nil {
			v.t.Fatal(err)
		}
	}
	for _, p := range []string{"marscsi", "csi.test"} {
		m.copyFile("bin/"+p, filepath.Join(v.dir, p))
	}
	if err := m.close(); err != nil {
		v.t.Fatal(err)
	}
}

// TestCSI runs the tests of the CSI driver that need the NBD driver: mounted volumes grow, and outlast a kill of marsd.
func TestCSI(t *testing.T) {
	testutil.Soak(t)
	v := NewVM(t, "csi", WithMemory(2048), withCSI, countInstructions)
	v.Boot()
	out := v.RunFor(20*time.Minute, "/bin/env", "MARS_CSI_BIN=/bin", "MARS_CSI_NBD=1", "MARS_TESTS=all", "/bin/csi.test",
		"-test.v", "-test.run=^(TestGrow|TestSanity)$", "-ginkgo.focus=node-expand is called after node-publish")
	for _, want := range []string{"--- PASS: TestGrow", " 2 Passed"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}
