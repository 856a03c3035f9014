package linux

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Program is a program of the administrator that marsd runs, such as a health check. It gets a process group of its
// own, and nothing of the environment of marsd, which can have the cluster secret.
type Program struct {
	Line  []string // the file and its arguments
	Env   []string
	Stdin []byte
	// Output gets the standard output and the standard error.
	Output *Tail
	// OutputDelay is how long the output can stay open in a process that the program has left behind.
	OutputDelay time.Duration
	// KeepsChildren lets such processes go on after a normal end of the program.
	KeepsChildren bool
}

// Run runs the program, and returns how it has ended. The end of ctx kills its whole process group. An error means that
// it could not be started.
func (p Program) Run(ctx context.Context) (*os.ProcessState, error) {
	cmd := exec.CommandContext(ctx, p.Line[0], p.Line[1:]...)
	cmd.Env = append([]string{}, p.Env...) // nil would pass on the environment
	cmd.Dir = "/"
	if p.Stdin != nil {
		cmd.Stdin = bytes.NewReader(p.Stdin)
	}
	cmd.Stdout = p.Output
	cmd.Stderr = p.Output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	killGroup := func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
	cmd.Cancel = killGroup
	cmd.WaitDelay = p.OutputDelay
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	// The program has inherited the protection of marsd from the OOM killer.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
	if !p.KeepsChildren {
		awaitExit(cmd.Process.Pid)
		_ = killGroup() // the group can be empty
	}
	err := cmd.Wait()
	if cmd.ProcessState == nil {
		return nil, err
	}
	return cmd.ProcessState, nil
}

// awaitExit waits for the end of a child without reaping it, so that no other process can get its ID yet.
func awaitExit(pid int) {
	for {
		err := unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// Tail keeps the end of the output of a program, however much that writes. Its methods can be called concurrently.
type Tail struct {
	Limit int // in bytes

	mu   sync.Mutex
	text []byte
}

// Write never fails.
func (t *Tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-t.Limit):]
	return len(p), nil
}

// String returns the bytes that are kept.
func (t *Tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}
