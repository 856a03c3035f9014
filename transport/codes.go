package transport

import (
	"cmp"
	"errors"
	"io/fs"
	"net/http"
	"syscall"
)

// codeUnsupported is also the code of a request that the version of the peer does not know.
const codeUnsupported = "unsupported"

// codes lists the errors that the peer gets as the same error, with their HTTP status.
var codes = []struct {
	code   string
	status int
	err    error
}{
	{"not-found", http.StatusNotFound, fs.ErrNotExist},
	{"forbidden", http.StatusForbidden, fs.ErrPermission},
	{"other-key", http.StatusForbidden, ErrKey},
	{"other-secret", http.StatusForbidden, ErrSecret},
	{"other-release", http.StatusForbidden, ErrRelease},
	{"beyond", http.StatusRequestedRangeNotSatisfiable, ErrBeyond},
	{"busy", http.StatusServiceUnavailable, ErrBusy},
	{"superseded", http.StatusConflict, ErrSuperseded},
	{"duplicate", http.StatusConflict, ErrDuplicate},
	{"contested", http.StatusServiceUnavailable, ErrContested},
	{"bad-request", http.StatusBadRequest, ErrRefused},
	{"closing", http.StatusServiceUnavailable, ErrClosing},
	{"io-error", http.StatusInternalServerError, syscall.EIO},
	{codeUnsupported, http.StatusNotImplemented, errors.ErrUnsupported},
}

// maxErrorText is the longest error text on the wire, in bytes.
const maxErrorText = 4096

// wireError is an error on the wire: a reply body, or a part of a stream.
type wireError struct {
	Code    string `json:"code,omitempty"`
	Message string `json:"error,omitempty"`
}

func encodeError(err error) (wireError, int) {
	msg := err.Error()
	if len(msg) > maxErrorText {
		msg = msg[:maxErrorText]
	}
	for _, c := range codes {
		if errors.Is(err, c.err) {
			return wireError{c.code, msg}, c.status
		}
	}
	if remote, ok := errors.AsType[*RemoteError](err); ok {
		return wireError{remote.Code, msg}, http.StatusInternalServerError
	}
	return wireError{"failed", msg}, http.StatusInternalServerError
}

func (w wireError) err() error {
	w.Code = cmp.Or(w.Code, "failed")
	w.Message = cmp.Or(w.Message, "the peer gave no reason")
	if len(w.Message) > maxErrorText {
		w.Message = w.Message[:maxErrorText]
	}
	return &RemoteError{Code: w.Code, Message: w.Message}
}
