//go:build e2e

package rig

import (
	"os"
	"strings"
	"sync"
	"testing"

	"mars/internal/testkit/testutil"
)

// LoopUse is one use of a loop device, from losetup until it is free. It can outlast the container, for example after
// `marsadm attach-fuse`. Then its backing file is on a file system that is no longer mounted.
type LoopUse struct {
	Name, File string
	Number     string // the kernel's disk sequence number, new for each use
}

// ContainerLoops lists the loop devices that containers had when they were switched off.
var ContainerLoops struct {
	sync.Mutex
	List []LoopUse
}

// Lost reports whether the device is still in this use, although its file is no longer mounted.
func (l LoopUse) Lost() bool {
	file := LoopFile(l.Name)
	return file != "" && file != l.File && LoopNumber(l.Name) == l.Number
}

// LoopFile returns the backing file of a loop device, or "" if it is free.
func LoopFile(name string) string {
	b, _ := os.ReadFile("/sys/block/" + name + "/loop/backing_file")
	return strings.TrimSpace(string(b))
}

// LoopNumber returns the disk sequence number of a loop device.
func LoopNumber(name string) string {
	b, _ := os.ReadFile("/sys/block/" + name + "/diskseq")
	return string(b)
}

// LoopDevice creates a loop device for a file, with further options of losetup. It waits if none is free.
func LoopDevice(t testing.TB, file string, options ...string) (loop string) {
	t.Helper()
	testutil.WaitFor(t, WaitLimit, "a loop device is free", func() bool {
		out, err := TryTool(t, "losetup", append([]string{"-f", "--show", file}, options...)...)
		loop = strings.TrimSpace(out)
		return err == nil
	})
	return loop
}
