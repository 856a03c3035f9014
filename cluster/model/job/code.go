package job

import (
	"errors"
	"fmt"
)

// Code is the cause of a failed job. A command chooses its advice by it.
type Code string

// The codes.
const (
	Failed        Code = "error"       // none of the others
	Unsupported   Code = "unsupported" // marsd does not know the job, or one of its arguments
	NotPrimary    Code = "not-primary"
	NotReady      Code = "not-ready"   // the disk is detached, inconsistent or without a log position
	Busy          Code = "busy"        // another operation is unfinished
	InUse         Code = "in-use"      // the device has users
	NoPointInTime Code = "no-moment"   // no member can supply the point in time
	NeedsForce    Code = "needs-force" // the text names the risk that --force accepts
	Unconfirmed   Code = "unconfirmed" // the work is done, but can still be lost. The next marsd does not repeat it
)

type codedError struct {
	error
	code Code
}

func (e codedError) Unwrap() error { return e.error }

// Wrap gives an error the code, unless it is nil or has one. Its text stays.
func (c Code) Wrap(err error) error {
	if err == nil || CodeOf(err) != Failed {
		return err
	}
	return codedError{err, c}
}

// Errorf is Wrap of fmt.Errorf.
func (c Code) Errorf(format string, args ...any) error { return c.Wrap(fmt.Errorf(format, args...)) }

// CodeOf returns the code of an error; Failed if it has none.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[codedError](err); ok {
		return e.code
	}
	return Failed
}
