package ublk

import (
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Constants of linux/io_uring.h.
const (
	setupCoopTaskrun  = 1 << 8
	setupSQE128       = 1 << 10
	enterGetEvents    = 1
	offsetSubmissions = 0x10000000
	ringOpPoll        = 6
	ringOpCommand     = 46
)

// ringParams is struct io_uring_params.
type ringParams struct {
	sqEntries, cqEntries, flags uint32
	_                           [7]uint32
	sq                          struct{ head, tail, _, _, _, _, array, _, _, _ uint32 }
	cq                          struct{ head, tail, _, _, _, entries, _, _, _, _ uint32 }
}

// submission is struct io_uring_sqe in its form of 128 bytes.
type submission struct {
	opcode   uint8
	_        [3]uint8
	fd       int32
	command  uint32
	_        [4]uint32
	events   uint32
	userData uint64
	_        uint64
	payload  [10]uint64
}

// completion is struct io_uring_cqe.
type completion struct {
	userData uint64
	result   int32
	_        uint32
}

// ring is an io_uring. It belongs to one goroutine, which never has more operations in flight than it has entries.
type ring struct {
	fd                             int
	rings, entries                 []byte // shared with the kernel
	sqHead, sqTail, cqHead, cqTail *atomic.Uint32
	submissions                    []submission
	completions                    []completion
	tail                           uint32 // sqTail after the next enter
}

func newRing(entries int) (*ring, error) {
	p := ringParams{flags: setupSQE128 | setupCoopTaskrun}
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, uintptr(entries), uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	r := &ring{fd: int(fd)}
	const prot, flags = unix.PROT_READ | unix.PROT_WRITE, unix.MAP_SHARED | unix.MAP_POPULATE
	size := max(p.sq.array+4*p.sqEntries, p.cq.entries+uint32(unsafe.Sizeof(completion{}))*p.cqEntries)
	var err error
	if r.rings, err = unix.Mmap(r.fd, 0, int(size), prot, flags); err == nil {
		r.entries, err = unix.Mmap(r.fd, offsetSubmissions, int(p.sqEntries)*int(unsafe.Sizeof(submission{})), prot, flags)
	}
	if err != nil {
		r.close()
		return nil, os.NewSyscallError("mmap of an io_uring", err)
	}
	word := func(at uint32) *atomic.Uint32 { return &view[atomic.Uint32](r.rings[at:], 1)[0] }
	r.sqHead = word(p.sq.head)
	r.sqTail = word(p.sq.tail)
	r.cqHead = word(p.cq.head)
	r.cqTail = word(p.cq.tail)
	r.submissions = view[submission](r.entries, int(p.sqEntries))
	r.completions = view[completion](r.rings[p.cq.entries:], int(p.cqEntries))
	for i := range p.sqEntries {
		word(p.sq.array + 4*i).Store(i)
	}
	return r, nil
}

// view returns the start of mapped memory as n values.
func view[T any](b []byte, n int) []T { return unsafe.Slice((*T)(unsafe.Pointer(&b[0])), n) }

// address returns where mapped memory is, for the kernel.
func address(b []byte) uint64 { return uint64(uintptr(unsafe.Pointer(&b[0]))) }

// add returns an empty submission that the next enter passes to the kernel.
func (r *ring) add() *submission {
	s := &r.submissions[r.tail&uint32(len(r.submissions)-1)]
	*s = submission{}
	r.tail++
	return s
}

// enter submits, and waits until there are so many completions. A signal ends the wait early.
func (r *ring) enter(completions int) error {
	r.sqTail.Store(r.tail)
	_, _, errno := unix.Syscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), uintptr(r.tail-r.sqHead.Load()),
		uintptr(completions), enterGetEvents, 0, 0)
	if errno != 0 && errno != unix.EINTR {
		return os.NewSyscallError("io_uring_enter", errno)
	}
	return nil
}

// sleep waits for one completion, with more system calls than enter. The kernel does not count that wait as iowait.
func (r *ring) sleep() error {
	if err := r.enter(0); err != nil {
		return err
	}
	for {
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(r.fd), Events: unix.POLLIN}}, -1); err != unix.EINTR {
			return os.NewSyscallError("poll", err)
		}
	}
}

// next takes a completion if there is one.
func (r *ring) next() (c completion, ok bool) {
	head := r.cqHead.Load()
	if head == r.cqTail.Load() {
		return c, false
	}
	c = r.completions[head&uint32(len(r.completions)-1)]
	r.cqHead.Store(head + 1)
	return c, true
}

func (r *ring) close() {
	unix.Munmap(r.entries)
	unix.Munmap(r.rings)
	unix.Close(r.fd)
}

// addCommand adds a command for the driver of fd.
func addCommand[T controlCommand | queueCommand](r *ring, fd int, command uint32, userData uint64, payload T) {
	s := r.add()
	s.opcode = ringOpCommand
	s.fd = int32(fd)
	s.command = command
	s.userData = userData
	*(*T)(unsafe.Pointer(&s.payload)) = payload
}

// firstError returns the first error among the completions that next has not taken yet.
func (r *ring) firstError() error {
	for i := r.cqHead.Load(); i != r.cqTail.Load(); i++ {
		if err := r.completions[i&uint32(len(r.completions)-1)].err(); err != nil {
			return err
		}
	}
	return nil
}

func (c completion) err() error {
	if c.result < 0 {
		return unix.Errno(-c.result)
	}
	return nil
}

// allocate maps memory whose address the kernel can keep. A page costs nothing until it is used.
func allocate(size int) ([]byte, error) {
	b, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err == nil {
		_ = unix.Madvise(b, unix.MADV_NOHUGEPAGE) // it fails only on a kernel without huge pages
	}
	return b, os.NewSyscallError("mmap", err)
}
