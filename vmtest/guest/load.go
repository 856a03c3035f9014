//go:build e2e

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// aioRequest is struct iocb of Linux.
type aioRequest struct {
	_, _                         uint64
	opcode, _                    uint16
	fd                           uint32
	buffer, length, offset, _, _ uint64
}

// aioEvent is struct io_event.
type aioEvent struct {
	data, _   uint64
	result, _ int64
}

// loadSpan is the part of the device that load uses, in bytes.
const loadSpan = 16 << 20

// load keeps depth direct requests in flight until SIGTERM: small ones at random, large ones in order. It prints a line
// when it begins, and the number of requests when it ends. fio would take longer to start than a run lasts, and the
// host could not tell when its requests begin.
func load(device string, size, depth uint64, read bool, flushAfter uint64) error {
	runtime.GOMAXPROCS(2) // the raw calls never release their processor, and the delivery of the signal needs one
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	fd, err := unix.Open(device, unix.O_RDWR|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	data, err := unix.Mmap(-1, 0, mib, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	rand.NewChaCha8([32]byte{}).Read(data)
	var aio uintptr
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, uintptr(depth), uintptr(unsafe.Pointer(&aio)), 0); errno != 0 {
		return os.NewSyscallError("io_setup", errno)
	}
	r := &aioRequest{fd: uint32(fd), length: size}
	events := make([]aioEvent, depth)
	if !read {
		r.opcode = 1
	}
	fmt.Println("begins")
	var sent, done uint64
	// One look at ctx in each turn: after a second one, the loop could wait with no request in flight.
	for ending := false; !ending || done < sent; ending = ctx.Err() != nil {
		if ending || sent-done == depth {
			n, err := awaitEvents(aio, events, size)
			done += n
			if err != nil {
				return err
			}
			continue
		}
		r.buffer = uint64(uintptr(unsafe.Pointer(&data[sent*size%mib])))
		r.offset = sent * size % loadSpan
		if size < mib {
			r.offset = rand.N(loadSpan/size) * size
		}
		if _, _, errno := unix.RawSyscall(unix.SYS_IO_SUBMIT, aio, 1, uintptr(unsafe.Pointer(&r))); errno != 0 {
			return os.NewSyscallError("io_submit", errno)
		}
		sent++
		if flushAfter > 0 && sent%flushAfter == 0 {
			if _, _, errno := unix.RawSyscall(unix.SYS_FSYNC, uintptr(fd), 0, 0); errno != 0 {
				return os.NewSyscallError("fsync", errno)
			}
		}
	}
	fmt.Println(done)
	return nil
}

const mib = 1 << 20

// awaitEvents waits for requests to end, and returns their number. Raw calls keep Go's scheduler out of the figures.
func awaitEvents(aio uintptr, events []aioEvent, size uint64) (uint64, error) {
	n, _, errno := unix.RawSyscall6(unix.SYS_IO_GETEVENTS, aio, 1, uintptr(len(events)),
		uintptr(unsafe.Pointer(&events[0])), 0, 0)
	if errno == unix.EINTR {
		return 0, nil
	}
	if errno != 0 {
		return 0, os.NewSyscallError("io_getevents", errno)
	}
	for _, e := range events[:n] {
		if e.result != int64(size) {
			return 0, fmt.Errorf("a request of %d bytes has the result %d", size, e.result)
		}
	}
	return uint64(n), nil
}
