package admin

import (
	"context"
	"errors"

	"mars/cluster/model/refusal"
)

// Code is the kind of an Error. marsadm --json prints the same values. Later releases can add codes.
type Code string

// The codes of errors.
const (
	CodeNotFound      Code = "not-found"       // the resource, host, disk or membership does not exist
	CodeExists        Code = "exists"          // it exists already, but not as asked for
	CodeInUse         Code = "in-use"          // a client, a member or another resource uses it
	CodePrecondition  Code = "precondition"    // the present state does not allow the operation
	CodeTimeout       Code = "timeout"         // the request may still be carried out
	CodeWouldLoseData Code = "would-lose-data" // the operation could lose data, and the caller has not agreed to that; see Options.Yes
	CodeDifferent     Code = "different"       // Verify has found a copy that differs, cannot be read, or has changed without a write
	CodeIncomplete    Code = "incomplete"      // the result is stale or incomplete; for example, Verify has not compared all copies
	CodeSalvaged      Code = "salvaged"        // the copy is finished, but its source has lost sectors, or can have wrong ones
	CodeNoSpace       Code = "no-space"        // too few pools have room for the disks
	CodeInvalid       Code = "invalid"         // an argument is wrong
	CodeFailed        Code = "failed"          // any other error, for example of I/O, or a cancelled context
)

// Error is the error of every operation. If several resources have failed, the fields describe the first failure that
// is no timeout, and the text describes all. CodeSalvaged hides no other code.
type Error struct {
	Code     Code
	Resource string // empty if the error is not about one resource
	Hint     string // what to do next; may be empty

	cause error
}

// Error returns the operation, its resource and host, and the reason.
func (e *Error) Error() string {
	if e.cause == nil {
		return string(e.Code)
	}
	return e.cause.Error()
}

// Unwrap returns the cause, so that errors.Is finds the error of a context or of the system.
func (e *Error) Unwrap() error { return e.cause }

// CodeOf returns the code of an error of this package. It returns "" for nil, and CodeFailed for any other error.
func CodeOf(err error) Code {
	var e *Error
	switch {
	case err == nil:
		return ""
	case errors.As(err, &e):
		return e.Code
	}
	return CodeFailed
}

func publicError(err error) error {
	if err == nil {
		return nil
	}
	code := refusal.CodeOf(err)
	e := &Error{Code: Code(code), cause: err}
	for _, one := range refusal.Split(err) {
		if refusal.CodeOf(one) == code {
			e.Resource, e.Hint = refusal.ResourceOf(one), refusal.Hint(one)
			break
		}
	}
	if e.Code == CodeFailed && errors.Is(err, context.DeadlineExceeded) {
		e.Code = CodeTimeout
	}
	return e
}
