package testutil

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// LoopDevice sets up a loop device of size bytes over a file. It skips the test where that is not possible.
func LoopDevice(t testing.TB, size int64) (dev, file string) {
	t.Helper()
	return loopIn(t, t.TempDir(), size)
}

// PlainLoopDevice returns a loop device that supports neither discard nor write zeroes, because its backing file does
// not.
func PlainLoopDevice(t testing.TB, size int64) (dev string) {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "ramfs", "ramfs", dir).CombinedOutput(); err != nil {
		Skip(t, fmt.Sprintf("no ramfs here: %v: %s", err, out))
	}
	t.Cleanup(func() { Unmount(t, dir) })
	dev, _ = loopIn(t, dir, size)
	return dev
}

func loopIn(t testing.TB, dir string, size int64) (dev, file string) {
	t.Helper()
	file = filepath.Join(dir, "image")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, size)); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("losetup", "-f", "--show", file).CombinedOutput()
	if err != nil {
		Skip(t, fmt.Sprintf("no loop devices here: %v: %s", err, out))
	}
	dev = strings.TrimSpace(string(out))
	t.Cleanup(func() {
		if out, err := exec.Command("losetup", "-d", dev).CombinedOutput(); err != nil {
			t.Errorf("losetup -d %s: %v: %s", dev, err, out)
		}
	})
	return dev, file
}
