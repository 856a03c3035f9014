// Package sandbox runs programs on some block devices, apart from the rest of the machine. It has private mount,
// network, PID and IPC namespaces, its own /dev, /run and /tmp, and no mount of a device that MARS could serve.
//
// The first process of the namespaces is the calling program, executed again. This package takes it over before its
// main function begins. So the caller itself never touches a device or a mount.
//
// # Guarantees
//
//   - All processes of a sandbox end with Run, or with the caller. Its mounts end with them.
//   - Their network has only a loopback interface.
//   - A program cannot mount, make a device node or enter another namespace.
//   - They have a low priority, and the OOM killer chooses them first.
//
// # Non-guarantees
//
//   - It protects against mistakes, and not against a hostile program: that runs as root, and can write the other files
//     of the machine.
//   - A process that waits for a device cannot be killed. Run does not wait for it.
package sandbox

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"mars/internal/sys/wait"
)

// Job is what one sandbox does.
type Job struct {
	Hide    []string          // directories and files that appear empty
	Devices map[string]string // the only block devices, by their path below /dev in the sandbox
	Env     []string          // of all programs
	Steps   []Step
}

// Step mounts a file system, unmounts one, or runs a program. Exactly one of these fields is set.
type Step struct {
	Mount   *Mount
	Unmount string
	Program []string // its absolute path, and its arguments
}

// Mount describes a file system. A missing mount point is created, and a symlink in its path is an error.
type Mount struct{ Device, Point, Type, Options string }

// StepError tells which step has failed. The output has the details.
type StepError struct {
	Step     int // index in Job.Steps
	ExitCode int // of its program; -1 if that has not exited by itself
}

func (e *StepError) Error() string {
	return fmt.Sprintf("step %d has failed with exit code %d", e.Step, e.ExitCode)
}

// report is the answer of the first process.
type report struct {
	Setup  string     // why it could not set up the sandbox
	Failed *StepError // nil: all steps have succeeded
}

const (
	processName = "mars-sandbox"  // tells the executed program to be the first process
	killLimit   = 5 * time.Second // how long Run waits for killed processes
)

// The further files of the first process.
const (
	reportFD = 3
	// lifelineFD is a pipe that nobody writes. It ends when the caller dies, or executes another program.
	lifelineFD = 4
)

// Run carries out the steps of a job until one fails, and copies the output of its programs. The end of ctx kills them.
// If they hang, they can write to output after Run has returned.
func Run(ctx context.Context, job Job, output io.Writer) error {
	done := make(chan error, 1)
	go func() { done <- runToEnd(ctx, job, output) }()
	select {
	case err := <-done:
		if err == nil || ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
		wait.AtMost(killLimit, done)
	}
	return context.Cause(ctx)
}

func runToEnd(ctx context.Context, job Job, output io.Writer) error {
	text, err := json.Marshal(job)
	if err != nil {
		return err
	}
	answer, answerEnd, err := os.Pipe()
	if err != nil {
		return err
	}
	defer answer.Close()
	defer answerEnd.Close()
	lifeline, lifelineEnd, err := os.Pipe()
	if err != nil {
		return err
	}
	defer lifeline.Close()
	defer lifelineEnd.Close()

	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Args = []string{processName}
	cmd.Env = job.Env
	cmd.Dir = "/"
	cmd.Stdin = bytes.NewReader(text)
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.ExtraFiles = []*os.File{answerEnd, lifeline}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC,
		Setsid:     true,
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("create the namespaces: %w", err)
	}
	answerEnd.Close()
	waitErr := cmd.Wait()

	var r report
	switch err := json.NewDecoder(answer).Decode(&r); {
	case err != nil:
		return fmt.Errorf("the sandbox has ended without a result: %w", cmp.Or(waitErr, err))
	case r.Setup != "":
		return errors.New(r.Setup)
	case r.Failed != nil:
		return r.Failed
	}
	return nil
}
