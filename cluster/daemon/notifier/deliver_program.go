package notifier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// programPath is the PATH of a program, which inherits nothing from marsd: its environment can have the cluster secret.
const programPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// outputDelay is how long the output of a program that has ended can stay open in a process that it has left behind.
const outputDelay = time.Second

// maxOutput is how many bytes of the output are kept.
const maxOutput = 400

// run executes a program with a standard input. A timeout kills its whole process group. After a normal end its
// children stay, because a sendmail can deliver in the background.
func run(ctx context.Context, line, env []string, stdin []byte) (output string, err error) {
	name := filepath.Base(line[0])
	var printed tail
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = append([]string{programPath}, env...)
	cmd.Dir = "/"
	cmd.Stdin = bytes.NewReader(stdin)
	cmd.Stdout = &printed
	cmd.Stderr = &printed
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = outputDelay
	if err := cmd.Start(); err != nil {
		return "", fmt.Errorf("%s cannot be started: %w", name, rootCause(err))
	}
	// The program has inherited the protection of marsd from the OOM killer.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
	_ = cmd.Wait() // ProcessState has the result

	switch {
	case cmd.ProcessState != nil && cmd.ProcessState.Success():
		return "", nil
	case ctx.Err() != nil:
		return printed.String(), errTimeout
	}
	return printed.String(), fmt.Errorf("%s has failed with %s", name, cmd.ProcessState)
}

func rootCause(err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	return err
}

// tail keeps the end of an output.
type tail struct{ text []byte }

func (t *tail) Write(p []byte) (int, error) {
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-maxOutput):]
	return len(p), nil
}

func (t *tail) String() string {
	return strings.TrimSpace(oneLine(strings.ToValidUTF8(string(t.text), "?")))
}
