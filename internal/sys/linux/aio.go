package linux

import (
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/cpu"
	"golang.org/x/sys/unix"
)

// This file passes many direct reads or writes to the kernel in one system call (Linux AIO). Unlike io_uring, that is
// allowed in containers.
//
// # Guarantees
//
//   - Each request that Submit has started gets one Result, and its memory is not collected before.
//   - The process has at most maxQueues queues, which all files share.
//
// # Non-guarantees
//
//   - Requests have no order, and cannot be cancelled.
//   - Submit can wait for a device whose queue is full, and for the file system.
//   - A page that a reader caches during a write to a block device keeps the old content.

// AIODepth is the number of slots of a Queue.
const AIODepth = 128

// maxQueues takes an eighth of the default of fs.aio-max-nr, which all programs of a machine share.
const maxQueues = 64

// AIOOp says what requests do.
type AIOOp uint16

// The values of Op are those of linux/aio_abi.h.
const (
	AIORead  AIOOp = 0 // it fails rather than wait for a lock or for dirty pages
	AIOWrite AIOOp = 1
)

// AIORequest is a read or write. Data and Off are aligned for direct I/O.
type AIORequest struct {
	Slot int // below Depth; no other request in flight has it
	Data []byte
	Off  int64
}

// AIOResult is struct io_event.
type AIOResult struct {
	Slot  uint64
	_     uint64
	Bytes int64 // the bytes that were transferred, or a negative errno
	_     int64
}

// controlBlock is struct iocb on a little-endian processor.
type controlBlock struct {
	slot    uint64
	_       uint32
	flags   uint32
	op      AIOOp
	_       int16
	fd      uint32
	address uint64
	length  uint64
	off     int64
	_       [2]uint64
}

// AIOQueue has requests in flight. Several goroutines may call Submit, and one Wait, at the same time.
type AIOQueue struct {
	id      uintptr
	results [AIODepth]AIOResult

	slots  sync.Mutex // not held during a system call
	blocks [AIODepth]controlBlock
	memory [AIODepth][]byte // keeps the data of each slot alive, and off the stacks, which move
}

// queues are kept for good, because the kernel needs many milliseconds to destroy one.
var queues struct {
	sync.Mutex
	idle    []*AIOQueue
	created int
}

// TakeAIOQueue returns an empty queue; nil if all are in use, or the kernel gives none. Release follows.
func TakeAIOQueue() *AIOQueue {
	queues.Lock()
	defer queues.Unlock()
	if last := len(queues.idle) - 1; last >= 0 {
		q := queues.idle[last]
		queues.idle = queues.idle[:last]
		return q
	}
	if queues.created == maxQueues || cpu.IsBigEndian {
		return nil
	}
	var id uintptr
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, AIODepth, uintptr(unsafe.Pointer(&id)), 0); errno != 0 {
		return nil
	}
	queues.created++
	return &AIOQueue{id: id}
}

// Release gives back a queue that has no request in flight.
func (q *AIOQueue) Release() {
	clear(q.memory[:])
	queues.Lock()
	defer queues.Unlock()
	queues.idle = append(queues.idle, q)
}

// Submit starts requests on a file with O_DIRECT, up to the first that the kernel refuses, and returns their number.
func (q *AIOQueue) Submit(op AIOOp, fd int, requests []AIORequest) (started int) {
	var list [AIODepth]*controlBlock
	q.slots.Lock()
	for i, r := range requests {
		q.memory[r.Slot] = r.Data
		address := uintptr(unsafe.Pointer(unsafe.SliceData(r.Data)))
		block := &q.blocks[r.Slot]
		*block = controlBlock{slot: uint64(r.Slot), op: op, fd: uint32(fd), address: uint64(address), length: uint64(len(r.Data)), off: r.Off}
		if op == AIORead {
			block.flags = unix.RWF_NOWAIT
		}
		list[i] = block
	}
	q.slots.Unlock()
	n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, q.id, uintptr(len(requests)), uintptr(unsafe.Pointer(&list)))
	if errno != 0 {
		return 0
	}
	return int(n)
}

// Wait returns the results that have arrived, which are valid until the next call. It waits for least of them, but not
// beyond the timeout or a signal.
func (q *AIOQueue) Wait(least int, timeout time.Duration) []AIOResult {
	limit := unix.NsecToTimespec(timeout.Nanoseconds())
	n, _, errno := unix.Syscall6(unix.SYS_IO_GETEVENTS, q.id, uintptr(least), AIODepth,
		uintptr(unsafe.Pointer(&q.results)), uintptr(unsafe.Pointer(&limit)), 0)
	if errno == unix.EINTR {
		return nil
	}
	if errno != 0 { // only wrong arguments cause that, and nothing could tell any more when a write has ended
		panic(os.NewSyscallError("io_getevents", errno))
	}
	q.slots.Lock()
	defer q.slots.Unlock()
	for _, r := range q.results[:n] {
		q.memory[r.Slot] = nil
	}
	return q.results[:n]
}
