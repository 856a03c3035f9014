package store

import (
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Errors of a target.
var (
	ErrNoArchive   = errors.New("has no archive")
	ErrFull        = errors.New("the target is full")
	errTooMany     = fmt.Errorf("a resource has more than %d objects", MaxObjects)
	errUnreachable = errors.New("the target does not answer")
	errBusy        = errors.New("the server asks for another attempt")
)

// Errors of one object in a target that works.
var (
	ErrLocked     = errors.New("the object is locked")
	ErrDeleted    = errors.New("has a delete marker, and is lost when its version expires")
	ErrUnreadable = errors.New("cannot be read")
	ErrCold       = classify(errors.New("is in cold storage, and has to be thawed before a restore"), ErrUnreadable)
	errShort      = classify(errors.New("is shorter than expected"), ErrUnreadable)
)

// IsTemporary reports whether the same call can succeed shortly afterwards.
func IsTemporary(err error) bool { return isAny(err, errUnreachable, errBusy) }

// IsRefusal reports whether the target is reachable, and has refused a call: it is full, throttles, or denies a right.
func IsRefusal(err error) bool {
	e, _ := errors.AsType[serverError](err)
	throttles := strings.HasPrefix(e.code, "SlowDown")
	denies := e.status/100 == 4 && e.status != http.StatusNotFound
	return errors.Is(err, ErrFull) || throttles || denies
}

func isAny(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// classified is an error that also matches a class, without the text of that.
type classified struct {
	error
	class error
}

func classify(err, class error) error { return &classified{err, class} }

func (e *classified) Unwrap() []error { return []error{e.error, e.class} }

// fileError adds its class to an error of a file system.
func fileError(err error) error {
	switch {
	case isAny(err, syscall.ENOSPC, syscall.EDQUOT):
		return classify(err, ErrFull)
	case isAny(err, syscall.ESTALE, syscall.ETIMEDOUT, syscall.EAGAIN, syscall.ENOTCONN, syscall.EHOSTDOWN, syscall.EHOSTUNREACH,
		syscall.ECONNRESET, syscall.ECONNABORTED):
		return classify(err, errUnreachable)
	}
	return err
}

// serverError is the answer with which a server has refused a request.
type serverError struct {
	code   string
	status int
}

var explanations = map[string]string{
	"NoSuchBucket": "create the bucket first", "InvalidAccessKeyId": "check AWS_ACCESS_KEY_ID",
	"SignatureDoesNotMatch": "check AWS_SECRET_ACCESS_KEY", "AccessDenied": "check the credentials and their rights",
	"RequestTimeTooSkewed": "set the clock", "ExpiredToken": "renew the credentials", "InvalidStorageClass": "check AWS_STORAGE_CLASS",
	"AuthorizationHeaderMalformed": "check AWS_REGION", "PermanentRedirect": "check AWS_REGION and AWS_ENDPOINT_URL",
}

func (e serverError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("the server answers %.60s; %s", e.code, explanations[e.code]), "; ")
}

// Unwrap returns the class of the answer; nil if it has none.
func (e serverError) Unwrap() error {
	switch {
	case e.code == "NoSuchKey" || e.code == "NoSuchVersion":
		return fs.ErrNotExist
	case e.code == "InvalidObjectState":
		return ErrCold
	case e.status == http.StatusInsufficientStorage || strings.HasSuffix(e.code, "QuotaExceeded"):
		return ErrFull
	case e.status/100 == 5 && e.status != http.StatusNotImplemented, e.status == http.StatusTooManyRequests, e.status == http.StatusRequestTimeout,
		slices.Contains([]string{"RequestTimeout", "Throttling", "ExpiredToken", "OperationAborted", "BadDigest", "IncompleteBody"}, e.code):
		return errBusy
	}
	return nil
}

func hasCode(err error, codes ...string) bool {
	e, _ := errors.AsType[serverError](err)
	return slices.Contains(codes, e.code)
}

// cause returns the kind of an error. Its own text can name the endpoint or the key, and is published to other nodes.
func cause(err error) error {
	if own, ok := errors.AsType[keysError](err); ok {
		return own.error
	}
	if answer, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return serverError{answer.Code, answer.StatusCode}
	}
	if answer, ok := errors.AsType[credentials.ErrorResponse](err); ok {
		return serverError{code: answer.STSError.Code}
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New("this machine does not trust the certificate of the server; AWS_CA_BUNDLE names a file with its authority")
	}
	if broken := connectionFault(err); broken != nil {
		return classify(broken, errUnreachable)
	}
	return errNoS3
}

var errNoS3 = errors.New("the request has failed; check the name of the bucket, and http:// or https:// in AWS_ENDPOINT_URL")

// connectionFault returns a publishable error for a network failure; nil for other errors.
func connectionFault(err error) error {
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("the name of the server cannot be resolved")
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errors.New(errno.Error()) // it must not pass for the error of an object
	}
	fault, isNet := errors.AsType[net.Error](err)
	if isNet && fault.Timeout() {
		return errors.New("the server does not answer in time")
	}
	_, cut := errors.AsType[*xml.SyntaxError](err)
	networkFails := isNet && !errors.Is(err, http.ErrSchemeMismatch)
	if cut || networkFails || isAny(err, io.EOF, io.ErrUnexpectedEOF) {
		return errors.New("the connection to the server has broken")
	}
	return nil
}
