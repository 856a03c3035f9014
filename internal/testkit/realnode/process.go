package realnode

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"mars/internal/testkit/testutil"
)

// Spawn is cmd.Start for a process that the kernel kills when this process ends.
func Spawn(cmd *exec.Cmd) error {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	result := make(chan error)
	parentThread() <- func() { result <- cmd.Start() }
	return <-result
}

// parentThread runs functions on a thread that never ends. The kernel sends Pdeathsig when the starting thread ends.
var parentThread = sync.OnceValue(func() chan<- func() {
	calls := make(chan func())
	go func() {
		runtime.LockOSThread()
		for f := range calls {
			f()
		}
	}()
	return calls
})

// Log is the path of a file with the output of processes.
type Log string

// Text returns all output, or "" if no process has started.
func (l Log) Text() string {
	text, _ := os.ReadFile(string(l))
	return string(text)
}

// Tail returns the last lines below a heading.
func (l Log) Tail(lines int) string {
	list := strings.Split(strings.TrimRight(l.Text(), "\n"), "\n")
	return fmt.Sprintf("--- %s\n%s", l, strings.Join(list[max(0, len(list)-lines):], "\n"))
}

// Crash returns the text around a panic or a data race, or "" if there is none.
func (l Log) Crash() string {
	text := l.Text()
	for _, sign := range []string{"panic:", "DATA RACE", "fatal error:", "SIGSEGV"} {
		if i := strings.Index(text, sign); i >= 0 {
			return text[max(0, i-500):min(len(text), i+6000)]
		}
	}
	return ""
}

// Process is a program that runs in the background.
type Process struct {
	Pid int
	Log Log

	cmd  *exec.Cmd
	done chan struct{}
	exit error // valid after done is closed
}

// Start spawns cmd and appends its output to log. If cmd has a process group of its own, Kill and Stop end that group.
func Start(cmd *exec.Cmd, log Log) (*Process, error) {
	out, err := os.OpenFile(string(log), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	if err := Spawn(cmd); err != nil {
		return nil, err
	}
	p := &Process{Pid: cmd.Process.Pid, Log: log, cmd: cmd, done: make(chan struct{})}
	go func() { p.exit = cmd.Wait(); close(p.done) }()
	return p, nil
}

// Running reports whether the process exists. p may be nil.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Wait waits for the end of the process, and returns the error of its exit.
func (p *Process) Wait() error {
	<-p.done
	return p.exit
}

// Await polls cond until it is true. It fails after limit, and at once if the process has ended. p may be nil.
func (p *Process) Await(limit time.Duration, what string, cond func() bool) error {
	reached := false
	err := testutil.Poll(limit, what, func() bool {
		reached = cond()
		return reached || (p != nil && !p.Running())
	})
	if err == nil && !reached {
		return fmt.Errorf("the process ended (%v) while waiting for: %s\n%s", p.Wait(), what, p.Log.Tail(30))
	}
	return err
}

// Signal sends a signal to the process, and not to its group.
func (p *Process) Signal(s syscall.Signal) error { return p.cmd.Process.Signal(s) }

// signalAll sends a signal to the process or its group, unless the process has ended.
func (p *Process) signalAll(s syscall.Signal) {
	if p.cmd.SysProcAttr.Setpgid && p.Running() {
		_ = syscall.Kill(-p.Pid, s)
	} else {
		_ = p.Signal(s)
	}
}

// Kill ends the process with SIGKILL, and waits for that.
func (p *Process) Kill() {
	p.signalAll(syscall.SIGKILL)
	<-p.done
}

// StopLimit is the time limit for a clean stop. marsd allows 50 s for resources without and 50 s for those with block
// devices.
const StopLimit = 2 * time.Minute

// Stop ends the process with SIGTERM, also if SIGSTOP has stopped it. It fails unless the exit code is 0.
func (p *Process) Stop() error {
	p.signalAll(syscall.SIGTERM)
	p.signalAll(syscall.SIGCONT)
	select {
	case <-p.done:
		if p.exit != nil {
			return fmt.Errorf("the process ended with %w after SIGTERM\n%s", p.exit, p.Log.Tail(30))
		}
		return nil
	case <-time.After(testutil.Extended(StopLimit)):
		p.signalAll(syscall.SIGQUIT) // prints the stacks
		<-p.done
		return fmt.Errorf("the process did not stop within %v\n%s", StopLimit, p.Log.Tail(200))
	}
}
