package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// ExitError is a program that has failed.
type ExitError struct {
	Command string
	Code    int // -1: it could not be run, or was killed
	Output  string
	Err     error
}

func (e *ExitError) Error() string {
	text := fmt.Sprintf("%s: %v", e.Command, e.Err)
	if e.Output != "" {
		text += ": " + e.Output
	}
	return text
}

func (e *ExitError) Unwrap() error { return e.Err }

// Reports tells whether the program has printed the message of a system error. It must have run in the C locale.
func (e *ExitError) Reports(errno syscall.Errno) bool {
	return strings.Contains(strings.ToLower(e.Output), errno.Error())
}

// JobVerdict returns why systemctl says that the job of a unit has failed, without its pointer to the journal.
func (e *ExitError) JobVerdict(unit string) string {
	verdict, _, _ := strings.Cut(e.Output, ` See "`)
	verdict = strings.TrimPrefix(verdict, "Job for "+unit+" failed because ")
	return cmp.Or(strings.TrimSuffix(verdict, "."), e.Err.Error())
}

// maxOutput limits how much output of a failed program is kept, in bytes. The end stays, because it has the cause.
const maxOutput = 2000

// Run runs a program that a service needs. It fails with an ExitError.
func Run(ctx context.Context, name string, args ...string) error {
	_, err := Output(ctx, name, args...)
	return err
}

// Output is like Run, and returns the standard output, also after a failure.
func Output(ctx context.Context, name string, args ...string) (string, error) {
	return execute(exec.CommandContext(ctx, name, args...))
}

// run runs systemctl or a script. A unit that marsadm starts may call marsadm, which must not start units itself.
func run(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "SYSTEMD_RECURSIVE_CALL=1")
	_, err := execute(cmd)
	return err
}

func execute(cmd *exec.Cmd) (string, error) {
	var out, complaints strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &complaints
	cmd.WaitDelay = 5 * time.Second
	// systemctl would report its exit to the socket of marsd, and systemd would log each such message.
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(v string) bool { return strings.HasPrefix(v, "NOTIFY_SOCKET=") })
	err := cmd.Run()
	if err == nil {
		return out.String(), nil
	}
	text := strings.Join(strings.Fields(out.String()+" "+complaints.String()), " ")
	return out.String(), &ExitError{Command: strings.Join(cmd.Args, " "), Code: exitCode(err), Output: text[max(len(text)-maxOutput, 0):], Err: err}
}

func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return -1
}
