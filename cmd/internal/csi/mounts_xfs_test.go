package csi

import (
	"os/exec"
	"path/filepath"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestWipeUnfinishedXFS: only the work of a killed mkfs.xfs is wiped, never a finished or a damaged file system.
func TestWipeUnfinishedXFS(t *testing.T) {
	testutil.Program(t, "xfs_db")
	device := filepath.Join(t.TempDir(), "disk")
	for _, step := range []struct {
		name, script string
		wiped        bool
	}{
		{"finished", `truncate -s 300M $0 && mkfs.xfs -q $0 && head -c 4096 $0 >$0.good`, false},
		{"damaged", `printf '\1' | dd of=$0 bs=1 seek=126 conv=notrunc`, false},
		{"unfinished", `dd if=$0.good of=$0 conv=notrunc && xfs_db -x -c 'sb 0' -c 'write -d inprogress 1' $0`, true},
	} {
		if out, err := exec.Command("sh", "-c", step.script, device).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", step.name, err, out)
		}
		if err := wipeUnfinishedXFS(device); err != nil {
			t.Fatal(err)
		}
		if wiped := exec.Command("cmp", "-n", "4096", device, "/dev/zero").Run() == nil; wiped != step.wiped {
			t.Errorf("%s: wiped is %v", step.name, wiped)
		}
	}
}
