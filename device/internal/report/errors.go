package report

import (
	"errors"
	"fmt"
	"syscall"
)

// ErrState: the operation is not possible in the present Mode of the engine.
var ErrState = errors.New("not possible in this state")

// ErrClosed: the engine has stopped.
var ErrClosed = fmt.Errorf("engine is closed: %w", syscall.ESHUTDOWN)

// ErrDirect: in emergency mode the content of the device has no log position.
var ErrDirect = errors.New("emergency mode: the device is written without a log")

// LogError is the failure of a log, which takes no more records. Full: a write found no space, and everything before it
// is sound.
type LogError struct {
	Err  error
	Full bool
}

func (f LogError) Unwrap() error { return f.Err }

func (f LogError) Error() string { return f.Err.Error() }

// NoSpace reports whether err is a lack of space.
func NoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
