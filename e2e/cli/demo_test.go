//go:build e2e

package cli

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// demoCommand prepares `marsd demo` with the binary under test.
func demoCommand(t *testing.T, args ...string) (cmd *exec.Cmd, dir string, out *bytes.Buffer) {
	t.Helper()
	dir = filepath.Join(rig.WorkDir(t), "demo")
	cmd = exec.Command(filepath.Join(rig.Bin, "marsd"), append([]string{"demo", "--dir", dir}, args...)...)
	out = &bytes.Buffer{}
	cmd.Stdout, cmd.Stderr = out, out
	return cmd, dir, out
}

// daemonsIn returns the pids of daemons whose /mars is below dir.
func daemonsIn(t testing.TB, dir string) []int {
	t.Helper()
	procs, err := filepath.Glob("/proc/[0-9]*/environ")
	if err != nil {
		t.Fatal(err)
	}
	var pids []int
	for _, p := range procs {
		if b, err := os.ReadFile(p); err == nil && bytes.Contains(b, []byte("MARS_ROOT="+dir+"/")) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(p)))
			pids = append(pids, pid)
		}
	}
	return pids
}

func nothingLeft(t *testing.T, dir string) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for len(daemonsIn(t, dir)) > 0 && time.Now().Before(deadline) {
		time.Sleep(20 * time.Millisecond)
	}
	if pids := daemonsIn(t, dir); len(pids) > 0 {
		t.Errorf("these daemons still run after the demo: %v", pids)
	}
}

// oneDemo waits until no other test runs a demo, also of another test run: two demos that start at the same moment
// choose the same ports.
func oneDemo(t *testing.T) {
	f, err := os.Open(os.TempDir()) // each user can lock it, unlike a file of another user
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
}

// TestDemo runs `marsd demo --keep`, uses the kept cluster as its output describes, and ends it.
func TestDemo(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	text := keepDemo(t, nil, "marsadm apply cluster.yaml", "1 resource: no problems", "beta is the new primary",
		"writes that the application had flushed on alpha", "marsd has sent a notification", "alpha has rejoined by itself",
		"automatic failover from alpha to beta", "resource-r0/primary", "has healed its disk", "the device is exactly as it was")
	const twoScreens = 120
	if story, _, _ := strings.Cut(text, "PASSED"); strings.Count(story, "\n") > twoScreens {
		t.Errorf("the demo has more than %d lines\n%s", twoScreens, text)
	}
}

// TestDemoTour does the same with --tour.
func TestDemoTour(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	keepDemo(t, []string{"--tour"}, "gamma is primary", "their requests cross the network", "after the handover, without an error",
		"beta is the new primary", "gamma has rejoined by itself", "bisect has found the write", "100 %")
}

// passed is the line by which scripts know the result.
const passed = "\nPASSED  what was written on alpha was read on beta, and three disks are equal  ("

// keepDemo runs a demo with --keep, checks its output and its cluster, and returns the output.
func keepDemo(t *testing.T, options []string, wanted ...string) string {
	oneDemo(t)
	cmd, dir, out := demoCommand(t, append(options, "--keep", "--size", "64")...)
	err := cmd.Run()
	defer func() {
		for _, pid := range daemonsIn(t, dir) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		nothingLeft(t, dir)
	}()
	text := out.String()
	if err != nil || !strings.Contains(text, passed) {
		t.Fatalf("marsd demo: %v\n%s", err, text)
	}
	for _, want := range append(wanted, "e2fsck -fn: the filesystem on beta is clean", "all 64 MiB are equal") {
		if !strings.Contains(text, want) {
			t.Errorf("the output of the demo lacks %q\n%s", want, text)
		}
	}
	if strings.Contains(text, "\x1b") {
		t.Error("the demo writes escape sequences to a pipe")
	}
	if disk, err := os.Stat(filepath.Join(dir, "gamma", "disk")); err != nil || disk.Size() != 64<<20 {
		t.Errorf("gamma/disk is not the disk of gamma: %v", err)
	}
	view := exec.Command("sh", "-c", ". "+dir+"/beta/env; export PATH="+dir+"/bin:$PATH; marsadm view all && marsadm primary --no-wait r0; marsadm no-such-thing")
	played, err := view.CombinedOutput()
	if !strings.Contains(string(played), "Primary beta") {
		t.Errorf("marsadm view in the kept demo does not show beta as primary: %s", played)
	}
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 2 {
		t.Errorf("a wrong command ends with %v, want exit code 2", err)
	}
	kill := regexp.MustCompile(`(?m)^\s+kill ([0-9 ]+); rm -r (.*)$`).FindStringSubmatch(text)
	if kill == nil || kill[2] != dir {
		t.Fatalf("the output of the demo has no command that ends it\n%s", text)
	}
	if got, want := len(strings.Fields(kill[1])), len(daemonsIn(t, dir)); got != 3 || want != 3 {
		t.Errorf("the output names %d pids, and %d daemons run; want 3 of each", got, want)
	}
	if b, err := exec.Command("sh", "-c", "kill "+kill[1]).CombinedOutput(); err != nil {
		t.Errorf("kill: %v %s", err, b)
	}
	nothingLeft(t, dir)
	return text
}

// TestDemoInOddDirectory: the demo passes in a directory whose path has blanks and is too long for a unix socket, and
// removes what it has made.
func TestDemoInOddDirectory(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	oneDemo(t)
	dir := filepath.Join(rig.WorkDir(t), strings.Repeat("it's long, ", 12))
	out, err := exec.Command(filepath.Join(rig.Bin, "marsd"), "demo", "--size", "32", "--dir", dir).CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte(passed)) {
		t.Fatalf("marsd demo: %v\n%s", err, out)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s still exists: %v", dir, err)
	}
}

// TestDemoInterrupted: after Ctrl-C and after kill -9 of the demo none of its daemons runs.
func TestDemoInterrupted(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	oneDemo(t)
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		cmd, dir, out := demoCommand(t)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		defer cmd.Process.Kill()
		testutil.WaitFor(t, rig.WaitLimit, "the demo has started three daemons", func() bool { return len(daemonsIn(t, dir)) >= 3 })
		if err := cmd.Process.Signal(sig); err != nil {
			t.Fatal(err)
		}
		err := cmd.Wait()
		if err == nil {
			t.Errorf("%v: the demo ends without an error\n%s", sig, out)
		}
		nothingLeft(t, dir)
		if _, err := os.Stat(dir); sig == syscall.SIGINT && !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%v: %s still exists: %v", sig, dir, err)
		}
	}
}
