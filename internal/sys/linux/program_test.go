package linux

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// startsDaemon leaves a grandchild that has a session of its own, and has lost its parent, too.
const startsDaemon = `(setsid sh -c 'sleep 1000 & echo $! >"$0"; wait' "$0" &); until [ -s "$0" ]; do sleep 0.01; done; `

// daemonProgram returns a program that starts a daemon, and then runs a command.
func daemonProgram(t *testing.T, pidFile, command string) Program {
	testutil.Program(t, "setsid")
	testutil.Program(t, "sleep")
	line := []string{testutil.Program(t, "sh"), "-c", startsDaemon + command, pidFile}
	return Program{Line: line, Env: []string{"PATH=" + os.Getenv("PATH")}, Output: &Tail{}, OutputDelay: time.Millisecond}
}

func awaitDaemon(t *testing.T, pidFile string) (pid int) {
	testutil.WaitFor(t, time.Minute, "the daemon runs", func() bool {
		text, _ := os.ReadFile(pidFile)
		pid, _ = strconv.Atoi(strings.TrimSpace(string(text)))
		return pid > 0
	})
	return pid
}

func exists(pid int) bool { return syscall.Kill(pid, 0) == nil }

func TestProgramEndsWithItsDescendants(t *testing.T) {
	for name, c := range map[string]struct {
		command, exit            string
		keepsChildren, isTimeout bool
	}{
		"an exit":                   {command: "exit 3", exit: "exit status 3"},
		"it kills its own group":    {command: "kill 0", exit: "signal: terminated"},
		"a timeout":                 {command: "sleep 1000", exit: "signal: killed", isTimeout: true},
		"a delivery that goes on":   {command: "true", exit: "exit status 0", keepsChildren: true},
		"a delivery with a timeout": {command: "sleep 1000", exit: "signal: killed", keepsChildren: true, isTimeout: true},
	} {
		t.Run(name, func(t *testing.T) {
			pidFile := filepath.Join(t.TempDir(), "pid")
			program := daemonProgram(t, pidFile, c.command)
			program.KeepsChildren = c.keepsChildren
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var exit Exit
			ended := make(chan error)
			go func() {
				var err error
				exit, err = program.Run(ctx)
				ended <- err
			}()
			daemon := awaitDaemon(t, pidFile)
			if c.isTimeout {
				cancel()
			}
			if err := <-ended; err != nil || exit.String() != c.exit {
				t.Errorf("%v, %v; want %s", exit, err, c.exit)
			}
			stays := exists(daemon)
			if stays {
				_ = syscall.Kill(daemon, syscall.SIGKILL)
			}
			if want := c.keepsChildren && !c.isTimeout; stays != want {
				t.Errorf("the daemon stays: %t, want %t", stays, want)
			}
		})
	}
}

func TestProgramEndsWithItsCaller(t *testing.T) {
	const variable = "MARS_TEST_PID_FILE"
	if pidFile := os.Getenv(variable); pidFile != "" {
		_, err := daemonProgram(t, pidFile, "sleep 1000").Run(t.Context())
		t.Fatal("the program has ended:", err)
	}
	testutil.Program(t, "setsid")
	pidFile := filepath.Join(t.TempDir(), "pid")
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	caller := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$")
	caller.Env = append(os.Environ(), variable+"="+pidFile)
	if err := caller.Start(); err != nil {
		t.Fatal(err)
	}
	daemon := awaitDaemon(t, pidFile)
	kill()
	_ = caller.Wait() // it was killed
	testutil.WaitFor(t, time.Minute, "the daemon has ended", func() bool { return !exists(daemon) })
}
