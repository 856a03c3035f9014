package linux

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// Program is a program of the administrator that marsd runs, such as a health check. It gets a process group of its
// own, and nothing of the environment of marsd, which can have the cluster secret. It ends with all its descendants,
// also with those that have a session of their own, and also if marsd dies.
type Program struct {
	Line  []string // the path of the file, and its arguments
	Env   []string
	Stdin []byte
	// Output gets the standard output and the standard error.
	Output *Tail
	// OutputDelay is how long the output can stay open in a process that the program has left behind.
	OutputDelay time.Duration
	// KeepsChildren lets such processes go on after a normal end of the program.
	KeepsChildren bool
}

// Run runs the program, and returns how it has ended. The end of ctx kills it with all its descendants, and Run waits
// for them. An error means that it could not be started, or that its supervisor was killed.
func (p Program) Run(ctx context.Context) (Exit, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	jobReader, jobWriter, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer jobReader.Close()
	defer jobWriter.Close()
	resultReader, resultWriter, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer resultReader.Close()
	defer resultWriter.Close()

	cmd := p.supervisor(jobReader, resultWriter)
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	jobReader.Close()
	resultWriter.Close()
	_ = json.NewEncoder(jobWriter).Encode(job{p.Line, p.KeepsChildren}) // a failure shows as a missing result
	stopWatching := context.AfterFunc(ctx, func() { jobWriter.Close() })
	defer stopWatching()
	waitErr := cmd.Wait()

	var result jobResult
	if err := json.NewDecoder(resultReader).Decode(&result); err != nil {
		return 0, fmt.Errorf("supervise %s: %w", p.Line[0], cmp.Or(waitErr, err))
	}
	if result.StartError != 0 {
		return 0, &os.PathError{Op: "execute", Path: p.Line[0], Err: result.StartError}
	}
	return result.Exit, nil
}

// supervisor returns the command that passes its environment and its standard streams on to the program.
func (p Program) supervisor(jobPipe, resultPipe *os.File) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{supervisorName}
	cmd.Env = append([]string{}, p.Env...) // nil would pass on the environment
	cmd.Dir = "/"
	if p.Stdin != nil {
		cmd.Stdin = bytes.NewReader(p.Stdin)
	}
	cmd.Stdout = p.Output
	cmd.Stderr = p.Output
	cmd.ExtraFiles = []*os.File{jobPipe, resultPipe}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for marsd
	cmd.WaitDelay = p.OutputDelay
	return cmd
}

// Exit tells how a Program has ended.
type Exit syscall.WaitStatus

// ExitCode returns -1 for a program that a signal has ended.
func (e Exit) ExitCode() int { return syscall.WaitStatus(e).ExitStatus() }

// Success reports whether the exit code is 0.
func (e Exit) Success() bool { return e.ExitCode() == 0 }

// String returns the exit code or the signal, in the words of package os.
func (e Exit) String() string {
	if status := syscall.WaitStatus(e); status.Signaled() {
		return "signal: " + status.Signal().String()
	}
	return fmt.Sprintf("exit status %d", e.ExitCode())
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
