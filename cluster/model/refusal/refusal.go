// Package refusal has the errors of administrative operations: refusals with a code and a hint, wrong arguments, and
// waits that have timed out or were interrupted.
package refusal

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"mars/internal/sys/lists"
)

// Code is the kind of an error. Programs see these values: see package admin.
type Code string

// The codes. Package admin describes them.
const (
	NotFound      Code = "not-found"
	Exists        Code = "exists"
	InUse         Code = "in-use"
	Precondition  Code = "precondition"
	Timeout       Code = "timeout"
	WouldLoseData Code = "would-lose-data"
	Different     Code = "different"
	Incomplete    Code = "incomplete"
	Salvaged      Code = "salvaged"
	NoSpace       Code = "no-space"
	Invalid       Code = "invalid"
	Failed        Code = "failed"
)

// Error is the error of an operation that is not carried out.
type Error struct {
	Code                    Code
	Command, Resource, Host string
	Reason                  string
	Hint                    string // what to do next

	title string // see Titled
}

// New returns a refusal with the code Precondition. Named adds command, resource and host.
func New(hint, format string, args ...any) error { return Precondition.New(hint, format, args...) }

// New returns a refusal with this code.
func (c Code) New(hint, format string, args ...any) error {
	return &Error{Code: c, Reason: fmt.Sprintf(format, args...), Hint: hint}
}

func (e *Error) Error() string {
	if about := e.about(); about != "" {
		return about + ": " + e.Reason
	}
	return e.Reason
}

// about returns the title, or "COMMAND RESOURCE on HOST", without unknown parts.
func (e *Error) about() string {
	words := lists.Filter([]string{e.Command, e.Resource}, func(w string) bool { return w != "" })
	if e.Host != "" {
		words = append(words, "on", e.Host)
	}
	return cmp.Or(e.title, strings.Join(words, " "))
}

// UsageError is the error of a wrong argument.
type UsageError struct{ Reason, Hint string }

// Usage returns a UsageError without a hint.
func Usage(format string, args ...any) error {
	return &UsageError{Reason: fmt.Sprintf(format, args...)}
}

func (e *UsageError) Error() string { return e.Reason }

// List has the errors of several resources.
type List []error

// Join returns nil, the only error, or a List of the errors that are not nil.
func Join(errs []error) error {
	var list List
	for _, err := range errs {
		if err != nil {
			list = append(list, err)
		}
	}
	switch len(list) {
	case 0:
		return nil
	case 1:
		return list[0]
	}
	return list
}

// Is reports whether one of the errors is target.
func (l List) Is(target error) bool { return errors.Is(errors.Join(l...), target) }

func (l List) Error() string { return errors.Join(l...).Error() }

// TimeoutError is the error of a wait that has reached its time-out.
type TimeoutError struct {
	title string // replaces Where

	Where    string // command, resource and host
	Resource string
	What     string // the condition of the wait
	Last     string // what was missing at the end
	After    time.Duration
	Hint     string
}

func (e *TimeoutError) Error() string {
	s := fmt.Sprintf("%s: not reached within %s: %s", cmp.Or(e.title, e.Where), e.After.Round(time.Millisecond), e.What)
	if e.Last != "" {
		s += " (" + e.Last + ")"
	}
	return s
}

// InterruptedError is the error of a wait whose context was cancelled.
type InterruptedError struct {
	title string // replaces Where

	Where, What string
	Cause       error
}

func (e *InterruptedError) Error() string {
	return fmt.Sprintf("%s: interrupted while waiting until %s: %v", cmp.Or(e.title, e.Where), e.What, e.Cause)
}

// Unwrap returns the cause of the context.
func (e *InterruptedError) Unwrap() error { return e.Cause }
