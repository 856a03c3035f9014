// Package forward carries the requests of a device to the engine of the primary, on this node or on another one. So a
// device can stay open while the primary role moves.
//
// The exports of a resource use a Route. On a diskless client, the Route leads to a Client, which keeps the unflushed
// writes and checks the history of each new primary. The WriterLock of the primary lets only one attachment write. The
// package does not know the tree.
package forward

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"syscall"

	"mars/device/nbd"
)

// Limits of a frame, in bytes. A Client splits larger requests.
const (
	maxData    = 1 << 20 // of one read or write
	maxPayload = 2*maxData + 4096
	maxExtents = 4096
	maxText    = 400 // of an error
	bufferSize = 256 << 10
)

// kind is the type of a frame; docs/internals/WIRE-PROTOCOL.md has their fields.
type kind uint8

const (
	kindHello kind = iota + 1
	kindWrite
	kindRead
	kindFlush
	kindExtents
	kindReply   // with tag 0 it is the welcome, and after that a heartbeat
	kindResumed // the writer has resent its answered writes; off is the epoch from which it has come. It has no reply
)

// frame is a request or its reply.
type frame struct {
	kind     kind
	errno    uint8
	tag      uint64
	off, len int64
	at       Point // in the reply to a write, and in a heartbeat: the end of the log
	payload  []byte
}

const (
	headerSize = 56
	opSize     = 18
	extentSize = 9
)

var le = binary.LittleEndian

var errMalformed = errors.New("malformed frame")

// write adds the frame to w, whose Flush reports errors.
func (f *frame) write(w *bufio.Writer) {
	h := le.AppendUint32(append(w.AvailableBuffer(), byte(f.kind), f.errno, 0, 0), uint32(len(f.payload)))
	for _, v := range [...]uint64{f.tag, uint64(f.off), uint64(f.len), f.at.Log, uint64(f.at.Seq), uint64(f.at.Offset)} {
		h = le.AppendUint64(h, v)
	}
	w.Write(h)
	w.Write(f.payload)
}

// readFrame reads the next frame. Its payload is valid until the next call with the same buf.
func readFrame(r *bufio.Reader, buf *[]byte) (f frame, err error) {
	h, err := r.Peek(headerSize)
	if err != nil {
		return f, err
	}
	field := func(i int) int64 { return int64(le.Uint64(h[8*i:])) }
	f = frame{kind: kind(h[0]), errno: h[1], tag: uint64(field(1)), off: field(2), len: field(3), at: Point{uint64(field(4)), field(5), field(6)}}
	n := le.Uint32(h[4:])
	unknown := f.kind < kindHello || f.kind > kindResumed
	tooLarge := n > maxPayload || (f.kind == kindRead && f.len > maxData)
	if unknown || tooLarge {
		return f, fmt.Errorf("%w: kind %d with a payload of %d bytes, for %d bytes", errMalformed, f.kind, n, f.len)
	}
	r.Discard(headerSize) // Peek has buffered it
	*buf = slices.Grow((*buf)[:0], int(n))
	f.payload = (*buf)[:n]
	_, err = io.ReadFull(r, f.payload)
	return f, err
}

// failure returns the reply for an error.
func failure(tag uint64, err error) frame {
	text := err.Error()
	return frame{kind: kindReply, tag: tag, errno: uint8(nbd.Errno(err)), payload: []byte(text[:min(len(text), maxText)])}
}

// err returns the error in a reply.
func (f *frame) err() error {
	if f.errno == 0 {
		return nil
	}
	return &deviceError{strings.ToValidUTF8(string(f.payload[:min(len(f.payload), maxText)]), ""), syscall.Errno(f.errno)}
}

// deviceError is a message with the errno for clients.
type deviceError struct {
	text  string
	errno syscall.Errno
}

func (e *deviceError) Error() string { return e.text }
func (e *deviceError) Unwrap() error { return e.errno }

// hello is the payload of the first frame of a Client.
type hello struct {
	Opening uint64 `json:"opening,string"`
	Held    bool   `json:"held"`    // it has had the right to write, and so never takes it again ...
	Regrant bool   `json:"regrant"` // ... unless a failover has lost the grant
	Version int    `json:"version"`
}

// resumption tells that a writer has accepted the history of a primary, and has resent its answered writes.
type resumption struct {
	Opening   uint64 `json:"opening,string"`
	FromEpoch int64  `json:"from_epoch,string"` // its epoch before the present one; the present one if there was none
}

// welcome is the reply to a hello. When any of it changes, except the end of History, the WriterLock ends the connection.
type welcome struct {
	Writer     uint64   `json:"writer,string"`
	History    []Point  `json:"history"` // the ends of the latest logs, the newest first
	Epoch      int64    `json:"epoch,string"`
	Boot       uint64   `json:"boot,string"` // identifies the primary and its boot
	Layout     string   `json:"layout"`
	NoTrim     []string `json:"no_trim"` // volumes
	MinBlock   uint32   `json:"min_block"`
	FastZeroes bool     `json:"fast_zeroes"`

	// These fields describe the state at the time of the hello.
	Version      int        `json:"version"`
	AwaitsWriter bool       `json:"awaits_writer"` // the writer is open, and has not resumed with this primary
	Resumed      resumption `json:"resumed"`
}

func writeJSON(w *bufio.Writer, k kind, v any) error {
	text, err := json.Marshal(v)
	(&frame{kind: k, payload: text}).write(w)
	return errors.Join(err, w.Flush())
}

func readJSON(r *bufio.Reader, k kind, v any) error {
	f, err := readFrame(r, new([]byte))
	if err != nil {
		return err
	}
	if err := f.err(); err != nil {
		return err
	}
	if f.kind != k || json.Unmarshal(f.payload, v) != nil {
		return fmt.Errorf("%w at the start of the connection", errMalformed)
	}
	return nil
}

// encodeOps yields the payloads of the frames that carry ops.
func encodeOps(ops []nbd.Op) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var p []byte
		rest := 0
		for i := range ops {
			rest += opSize + len(ops[i].Data)
		}
		for _, op := range ops {
			for op.Len > 0 {
				n := op.Len
				data := op.Data
				noHole := byte(0)
				if len(data) > maxData {
					n = maxData - op.Off%4096 // no block is split
					data = data[:n]
					rest += opSize
				}
				if len(p)+opSize+len(data) > cap(p) {
					if p != nil && !yield(p) {
						return
					}
					p = make([]byte, 0, min(rest, maxPayload))
				}
				if op.NoHole {
					noHole = 1
				}
				p = le.AppendUint64(le.AppendUint64(append(p, byte(op.Kind), noHole), uint64(op.Off)), uint64(n))
				p = append(p, data...)
				rest -= opSize + len(data)
				op.Off += n
				op.Len -= n
				op.Data = op.Data[len(data):]
			}
		}
		if p != nil {
			yield(p)
		}
	}
}

// decodeOps appends the ops in a payload, for a device of size bytes. Their data is a part of p.
func decodeOps(ops []nbd.Op, p []byte, size int64) ([]nbd.Op, error) {
	for len(p) >= opSize {
		op := nbd.Op{Kind: nbd.OpKind(p[0]), NoHole: p[1] != 0, Off: int64(le.Uint64(p[2:])), Len: int64(le.Uint64(p[10:]))}
		if err := checkRange(op.Off, op.Len, size); err != nil {
			return nil, err
		}
		p = p[opSize:]
		lacksData := op.Kind == nbd.OpWrite && op.Len > int64(len(p))
		if op.Kind > nbd.OpZeroes || lacksData {
			return nil, errMalformed
		}
		if op.Kind == nbd.OpWrite {
			op.Data, p = p[:op.Len], p[op.Len:]
		}
		ops = append(ops, op)
	}
	if len(p) > 0 || len(ops) == 0 {
		return nil, errMalformed
	}
	return ops, nil
}

func checkRange(off, length, size int64) error {
	if off < 0 || length <= 0 || length > size-off {
		return fmt.Errorf("%w: range %d+%d of a device of %d bytes", syscall.EINVAL, off, length, size)
	}
	return nil
}

func encodeExtents(list []nbd.Extent) (p []byte) {
	for _, x := range list {
		p = append(le.AppendUint64(p, uint64(x.Len)), byte(x.State))
	}
	return p
}

// decodeExtents appends at most limit extents of a range of length bytes.
func decodeExtents(dst []nbd.Extent, p []byte, length int64, limit int) ([]nbd.Extent, error) {
	if len(p) == 0 || len(p)%extentSize != 0 {
		return dst, errMalformed
	}
	for ; len(p) > 0 && limit > 0; p, limit = p[extentSize:], limit-1 {
		x := nbd.Extent{Len: int64(le.Uint64(p)), State: nbd.State(p[8])}
		if x.Len <= 0 || x.Len > length {
			return dst, errMalformed
		}
		dst, length = append(dst, x), length-x.Len
	}
	return dst, nil
}
