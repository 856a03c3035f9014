package adm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"
)

// Exit codes.
const (
	ExitDone    = 0
	ExitFailed  = 1
	ExitUsage   = 2
	ExitTimeout = 3
	// ExitPipe is the exit code that shells use for a program killed by SIGPIPE.
	ExitPipe = 128 + int(syscall.SIGPIPE)
)

// usageError is an error in the command line.
type usageError struct{ msg, hint string }

func (e *usageError) Error() string { return e.msg }

func usage(format string, args ...any) error { return &usageError{msg: fmt.Sprintf(format, args...)} }

// Refusal is the error of a command that marsadm does not carry out.
type Refusal struct {
	Command, Resource, Host string
	Reason                  string
	Hint                    string // what to do next
}

func (e *Refusal) Error() string {
	if about := e.about(); about != "" {
		return about + ": " + e.Reason
	}
	return e.Reason
}

// about returns "COMMAND RESOURCE on HOST", without unknown parts.
func (e *Refusal) about() string {
	var words []string
	for _, w := range []string{e.Command, e.Resource} {
		if w != "" {
			words = append(words, w)
		}
	}
	if e.Host != "" {
		words = append(words, "on", e.Host)
	}
	return strings.Join(words, " ")
}

// refuse makes a Refusal without command, resource and host. The function named adds them.
func refuse(hint, format string, args ...any) error {
	return &Refusal{Reason: fmt.Sprintf(format, args...), Hint: hint}
}

// timeoutError is the error of a wait that has reached its time-out.
type timeoutError struct {
	where, what, last string
	after             time.Duration
}

func (e *timeoutError) Error() string {
	s := fmt.Sprintf("%s: not reached within %s: %s", e.where, e.after.Round(time.Millisecond), e.what)
	if e.last != "" {
		s += " (" + e.last + ")"
	}
	return s
}

// interruptedError is the error of a wait that a signal has ended.
type interruptedError struct {
	where, what string
	cause       error
}

func (e *interruptedError) Error() string {
	return fmt.Sprintf("%s: interrupted while waiting until %s: %v", e.where, e.what, e.cause)
}

func (e *interruptedError) Unwrap() error { return e.cause }

// named adds command, resource and host to an error that does not have them.
func named(err error, command, res, host string) error {
	var r *Refusal
	if errors.As(err, &r) {
		if r.Command == "" {
			r.Command = command
		}
		if r.Resource == "" {
			r.Resource = res
		}
		if r.Host == "" {
			r.Host = host
		}
		return err
	}
	var u *usageError
	var t *timeoutError
	var i *interruptedError
	var v checkExit
	var x commandExit
	var f failures // each of them has its own resource
	if err == nil || errors.As(err, &f) || errors.As(err, &v) || errors.As(err, &x) || errors.As(err, &u) || errors.As(err, &t) ||
		errors.As(err, &i) || errors.Is(err, context.Canceled) {
		return err
	}
	about := (&Refusal{Command: command, Resource: res, Host: host}).about()
	return fmt.Errorf("%s: %w", about, err)
}

func hintOf(err error) string {
	var r *Refusal
	var u *usageError
	var j *joinError
	switch {
	case errors.As(err, &j):
		return j.hint
	case errors.As(err, &r):
		return r.Hint
	case errors.As(err, &u):
		return u.hint
	}
	return ""
}

// failures are the errors of several resources.
type failures []error

func (f failures) Error() string {
	lines := make([]string, len(f))
	for i, err := range f {
		lines[i] = err.Error()
	}
	return strings.Join(lines, "\n")
}

// exitCode returns the exit code for an error. A failure of one resource counts more than a time-out of another.
func exitCode(err error) int {
	var list failures
	if errors.As(err, &list) {
		code := ExitTimeout
		for _, e := range list {
			if exitCode(e) != ExitTimeout {
				code = ExitFailed
			}
		}
		return code
	}
	var u *usageError
	var t *timeoutError
	switch {
	case err == nil:
		return ExitDone
	case errors.As(err, &u):
		return ExitUsage
	case errors.As(err, &t):
		return ExitTimeout
	}
	return ExitFailed
}
