package sandbox

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// shell returns a step that runs a script. It skips the test where no sandbox can be made.
func shell(t *testing.T, script string) Step {
	t.Helper()
	switch err := Run(t.Context(), Job{}, new(testutil.Log)); {
	case err == nil:
	case strings.Contains(err.Error(), "not permitted"), strings.Contains(err.Error(), "permission denied"):
		testutil.Skip(t, "no sandbox can be made here: "+err.Error())
	default:
		t.Fatal(err)
	}
	return Step{Program: []string{"/bin/sh", "-exc", script}}
}

var env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}

func TestFirstFailureEndsTheJob(t *testing.T) {
	output := new(testutil.Log)
	err := Run(t.Context(), Job{Env: env, Steps: []Step{shell(t, "true"), shell(t, "exit 7"), shell(t, "echo too far")}}, output)
	var failed *StepError
	if !errors.As(err, &failed) || *failed != (StepError{Step: 1, ExitCode: 7}) || strings.Contains(output.String(), "too far") {
		t.Errorf("%v\n%s", err, output)
	}
}

func TestHidesPaths(t *testing.T) {
	dir, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	script := `test -z "$(ls -A '` + dir + `')"; test -z "$(find /dev -type b)"; test "$(grep -c : /proc/net/dev)" = 1; test $PPID = 1`
	output := new(testutil.Log)
	if err := Run(t.Context(), Job{Env: env, Hide: []string{dir}, Steps: []Step{shell(t, script)}}, output); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}

// A mount of another resource would show its data, and keep its device in use.
func TestLacksMountsOfLoopDevices(t *testing.T) {
	testutil.Long(t)
	step := shell(t, "if grep ^/dev/loop /proc/mounts | grep -w ext4; then exit 1; fi")
	image, point := filepath.Join(t.TempDir(), "image"), t.TempDir()
	for _, args := range [][]string{{"mkfs.ext4", "-q", image, "8M"}, {"mount", "-o", "loop", image, point}} {
		if out, err := exec.Command(testutil.Program(t, args[0]), args[1:]...).CombinedOutput(); err != nil {
			testutil.Skip(t, args[0]+" fails here: "+string(out))
		}
	}
	defer testutil.Unmount(t, point)
	output := new(testutil.Log)
	if err := Run(t.Context(), Job{Env: env, Steps: []Step{step}}, output); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}

func TestProgramInHiddenDirectoryRuns(t *testing.T) {
	shell(t, "")
	program := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(program, []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	job := Job{Hide: []string{filepath.Dir(program)}, Steps: []Step{{Program: []string{program}}}}
	if err := Run(t.Context(), job, new(testutil.Log)); err != nil {
		t.Error(err)
	}
}

func TestEndOfContextKillsAll(t *testing.T) {
	job := Job{Env: env, Steps: []Step{shell(t, "sleep 1000 & echo has $((1+1)) processes; wait")}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	output := new(testutil.Log)
	ended := make(chan error, 1)
	go func() { ended <- runToEnd(ctx, job, output) }() // it returns when no process has the output open
	testutil.WaitFor(t, time.Minute, "the program runs", func() bool { return strings.Contains(output.String(), "has 2 processes") })
	cancel()
	testutil.WaitFor(t, time.Minute, "all processes have ended", func() bool { return len(ended) > 0 })
	if <-ended == nil {
		t.Error("the job has succeeded")
	}
}
