//go:build e2e

package rig

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// Bin is the directory of the programs under test. They have the race detector if the tests have it.
var Bin string

// Repository is the root of the repository, seen from the directory of a feature, in which its tests run.
const Repository = "../.."

// Main is the TestMain of each package. It provides the programs, runs the tests, and fails if they have left anything.
// It looks only at what this process has made, so packages can run side by side.
func Main(m *testing.M) (code int) {
	dir, err := os.MkdirTemp("", "mars-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	Bin = filepath.Join(dir, "bin")
	// The scenarios mostly wait, so more of them run than there are processors.
	flags, parallel := []string(nil), 5
	if testutil.Race() {
		flags, parallel = []string{"-race", overlay.NoDebugInfo}, 3
	}
	if os.Getenv("MARS_E2E_HALF") != "" {
		parallel = (parallel + 1) / 2
	}
	if err := build(Bin, flags...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	testutil.ParallelTests(parallel)
	code = m.Run()
	if left := leftovers(); len(left) > 0 {
		fmt.Fprintf(os.Stderr, "FAIL: the tests have not removed:\n%s\n", strings.Join(left, "\n"))
		return 1
	}
	return code
}

// leftovers returns processes of our binaries that still run, and loop devices, mounts and network namespaces of these
// tests.
func leftovers() []string {
	var left []string
	procs, _ := filepath.Glob("/proc/[0-9]*/exe")
	for _, p := range procs {
		if exe, err := os.Readlink(p); err == nil && strings.HasPrefix(exe, Bin) {
			left = append(left, "process "+filepath.Base(filepath.Dir(p))+" "+exe)
		}
	}
	loops, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, l := range loops {
		if b, err := os.ReadFile(l); err == nil && strings.Contains(string(b), ownPrefix) {
			left = append(left, "loop device "+l+" of "+strings.TrimSpace(string(b)))
		}
	}
	for _, l := range ContainerLoops.List {
		if l.Lost() {
			left = append(left, "loop device /dev/"+l.Name+" of "+l.File+" in a container")
		}
	}
	if b, err := os.ReadFile("/proc/self/mounts"); err == nil {
		for line := range strings.Lines(string(b)) {
			if strings.Contains(line, ownPrefix) {
				left = append(left, "mount "+strings.TrimSpace(line))
			}
		}
	}
	spaces, _ := filepath.Glob("/run/netns/" + ownPrefix + "*")
	return append(left, spaces...)
}

// WorkPrefix starts the name of every working directory and network namespace. It is short because the paths of unix
// sockets are limited.
const WorkPrefix = "me2e-"

// ownPrefix starts the names of this process. It is random, because a killed run leaves its names behind, and a later run
// can get the same pid.
var ownPrefix = WorkPrefix + strings.ToLower(rand.Text()[:5]) + "-"

// WorkDir creates a directory that is removed with the test.
func WorkDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", ownPrefix)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() && os.Getenv("MARS_E2E_KEEP") != "" {
			t.Logf("kept %s", dir)
			return
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
