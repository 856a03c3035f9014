package transport

import (
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrSecret: the other node does not have the same cluster secret.
	ErrSecret = errors.New("does not hold the same cluster secret")
	// ErrKey: the node has another key than the one that the cluster has pinned for its name.
	ErrKey = errors.New("has another key than the pinned one")
	// ErrRelease: the releases of the two nodes do not work together.
	ErrRelease = errors.New("nodes work together only if they are at most one release apart")
	// ErrWrongNode: another node answers at this address.
	ErrWrongNode = errors.New("another node answers at this address")
	// ErrTimeout: the peer has sent nothing for too long. The connection may be half open; open a new one.
	ErrTimeout = errors.New("peer does not respond")
	// ErrHandshake: TCP has connected, but the TLS handshake has not ended in time. The error is also an ErrTimeout.
	ErrHandshake = errors.New("no TLS handshake")
	// errCorrupt: the peer cannot have sent this data: a wrong checksum, header, length or offset.
	errCorrupt = errors.New("corrupt data from peer")
	// errTruncated: the connection ended in the middle of a message.
	errTruncated = errors.New("connection ended early")
	// ErrBeyond: the peer has fewer durable bytes of the log than the requested offset.
	ErrBeyond = errors.New("offset is beyond the durable end of the log")
	// ErrSuperseded: the same peer has opened the same stream again.
	ErrSuperseded = errors.New("superseded by a newer subscription of the same node")
	// ErrBusy: the server has reached a limit; try again later.
	ErrBusy = errors.New("server is busy")
	// ErrDuplicate: another machine uses the name of this node.
	ErrDuplicate = errors.New("two machines run under one node name")
	// ErrContested: another machine may use the name of this node; try again soon.
	ErrContested = errors.New("another machine may run under the same node name")
	// ErrClosing: the peer is shutting down.
	ErrClosing = errors.New("node is shutting down")
	// errClosed: this side was closed.
	errClosed = errors.New("transport is closed")
	// ErrRefused: a request or reply violates the limits of the protocol.
	ErrRefused = errors.New("request refused")
)

// Error describes a failed operation with a peer. Fields that do not apply are empty. Offset is valid if Log or
// Resource is set: a new call should resume there.
type Error struct {
	Op       string
	Peer     string
	Addr     string
	Resource string
	Log      string
	Offset   int64
	Err      error
	Hint     string
}

func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s", e.Op)
	switch {
	case e.Log != "":
		fmt.Fprintf(&b, " %s of %s at %d", e.Log, e.Resource, e.Offset)
	case e.Resource != "":
		fmt.Fprintf(&b, " of %s at %d", e.Resource, e.Offset)
	}
	fmt.Fprintf(&b, " from %s", e.Peer)
	if e.Addr != "" {
		fmt.Fprintf(&b, " (%s)", e.Addr)
	}
	fmt.Fprintf(&b, ": %v", e.Err)
	if e.Hint != "" {
		fmt.Fprintf(&b, " (%s)", e.Hint)
	}
	return b.String()
}

func (e *Error) Unwrap() error { return e.Err }

// RemoteError is an error that the peer has sent.
type RemoteError struct {
	Code    string // as in codes, for example "not-found"; "failed" for all other errors
	Message string
}

func (e *RemoteError) Error() string { return e.Message }

// Is makes errors.Is work with the errors of codes.
func (e *RemoteError) Is(target error) bool {
	for _, c := range codes {
		if c.code == e.Code {
			return target == c.err
		}
	}
	return false
}
