package nbdclient

import (
	"cmp"
	"errors"
	"fmt"
	"syscall"

	"mars/internal/format/nbdproto"
)

// ErrClosed is returned by requests after Close.
var ErrClosed = errors.New("nbd client is closed")

// Error means that the server refused a request, or failed to execute it.
type Error struct {
	Command uint16
	Off     int64
	Len     int64
	Errno   syscall.Errno
	Text    string // error text of the server, if it sends one
}

func (e *Error) Error() string {
	s := fmt.Sprintf("nbd %s of %d bytes at %d: %v", nbdproto.CommandName(e.Command), e.Len, e.Off, e.Errno)
	if e.Text != "" {
		s += " (" + e.Text + ")"
	}
	return s
}

// Unwrap returns the errno.
func (e *Error) Unwrap() error { return e.Errno }

// OptionError means that the server refused an option.
type OptionError struct {
	Option uint32
	Code   uint32
	Text   string
}

var refusals = map[uint32]string{
	nbdproto.RepErrUnsup: "not supported", nbdproto.RepErrPolicy: "forbidden", nbdproto.RepErrInvalid: "invalid",
	nbdproto.RepErrUnknown: "unknown export", nbdproto.RepErrShutdown: "server is shutting down", nbdproto.RepErrTooBig: "too big",
}

func (e *OptionError) Error() string {
	s := fmt.Sprintf("nbd handshake: %s (option %d, code %#x)", cmp.Or(refusals[e.Code], "refused"), e.Option, e.Code)
	if e.Text != "" {
		s += ": " + e.Text
	}
	return s
}
