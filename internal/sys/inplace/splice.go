package inplace

import (
	"errors"
	"io"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"mars/internal/sys/wait"
)

// The code in splice*.go passes pages of the page cache to a unix socket without a copy.
//
// # Guarantees
//
//   - All errors of the file come from Read, and so before the first byte is sent.
//   - The peer gets the last byte only after it has read all others. So if Revoke or a shutdown of the socket
//     precedes a change of the file, the peer gets either the old content or an incomplete one.
//   - The process has at most maxPipes pipes, and keeps none that is not in use.
//
// # Non-guarantees
//
//   - A write to the file can change the bytes that the peer has not read yet.
//   - A peer that splices the pages further also sees later writes.

// capacity is the size of a pipe in bytes: the largest that Linux gives to any user.
const capacity = 1 << 20

// maxPipes is half of what a user without privileges can have before Linux shrinks all new pipes of that user.
const maxPipes = 32

// openPipes has an element for each open Pipe.
var openPipes = make(chan struct{}, maxPipes)

var errNoPipe = errors.New("all pipes are in use")

// SpliceSource is the origin of the pipes of one file. The zero Source is ready, and safe for concurrent use.
type SpliceSource struct{ generation atomic.Uint64 }

// Revoke makes Send fail for all pages that were read so far, unless their peer has received them already.
func (s *SpliceSource) Revoke() { s.generation.Add(1) }

// Pipe refers to the pages of a range of a file.
type Pipe struct {
	readEnd    int
	length     int
	source     *SpliceSource
	generation uint64 // of the source, before the pages were read
}

func (p *Pipe) isRevoked() bool { return p.source.generation.Load() != p.generation }

// Read loads the start of a range of a file, as far as one Pipe holds it. It waits for the disk. length is not 0.
func (s *SpliceSource) Read(file int, off int64, length int) (*Pipe, error) {
	if !wait.TrySend(openPipes) {
		return nil, errNoPipe
	}
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		<-openPipes
		return nil, os.NewSyscallError("pipe2", err)
	}
	defer unix.Close(ends[1])
	unused := int(off % int64(os.Getpagesize())) // of the first page
	p := &Pipe{readEnd: ends[0], length: min(length, capacity-unused), source: s, generation: s.generation.Load()}
	if err := fill(ends[1], file, off, p.length); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// fill enlarges an empty pipe, and puts a range of a file into it.
func fill(pipe, file int, off int64, length int) error {
	if _, err := unix.FcntlInt(uintptr(pipe), unix.F_SETPIPE_SZ, capacity); err != nil {
		return os.NewSyscallError("enlarge a pipe", err)
	}
	for length > 0 {
		n, err := unix.Splice(file, &off, pipe, nil, length, unix.SPLICE_F_NONBLOCK)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return os.NewSyscallError("splice", err)
		case n == 0:
			return io.ErrUnexpectedEOF
		default:
			length -= int(n)
		}
	}
	return nil
}

// Close lets the pages go. It is called once.
func (p *Pipe) Close() {
	unix.Close(p.readEnd)
	<-openPipes
}

// Pages are pipes whose contents follow each other.
type Pages []*Pipe

// Len returns the number of bytes that were read into the pipes.
func (pages Pages) Len() (n int) {
	for _, p := range pages {
		n += p.length
	}
	return n
}

// Close closes all pipes.
func (pages Pages) Close() {
	for _, p := range pages {
		p.Close()
	}
}
