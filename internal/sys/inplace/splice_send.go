package inplace

import (
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/sys/wait"
)

var errRevoked = errors.New("the disk was closed or began a resync before the client had read its reply")

// Send writes the pages to a unix stream socket, to which nothing else writes meanwhile. It waits for the peer until
// the socket is shut down. pages is not empty. Close has to follow.
func (pages Pages) Send(socket int) error {
	size, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUF)
	if err != nil {
		return os.NewSyscallError("getsockopt", err)
	}
	defer setSendBuffer(socket, size/2) // Linux reports twice what was set
	setSendBuffer(socket, capacity)     // the pages take no further memory, and each wait costs a switch of threads
	for _, p := range pages[:len(pages)-1] {
		if err := p.send(socket, p.length); err != nil {
			return err
		}
	}
	last := pages[len(pages)-1]
	if err := last.send(socket, last.length-1); err != nil {
		return err
	}
	if err := awaitReceipt(socket); err != nil {
		return err
	}
	lastByte, err := last.readByte()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(pages, (*Pipe).isRevoked) {
		return errRevoked
	}
	return os.NewSyscallError("send", unix.Send(socket, lastByte, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL))
}

// setSendBuffer asks for a size in bytes. Only the speed depends on the result. A privileged process can exceed
// net.core.wmem_max, as the sockets of the kernel's NBD driver do.
func setSendBuffer(socket, size int) {
	if err := unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, size); err != nil {
		_ = unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUF, size)
	}
}

// send moves the next length bytes to a socket.
func (p *Pipe) send(socket, length int) error {
	for length > 0 {
		n, err := unix.Splice(p.readEnd, nil, socket, nil, length, 0)
		switch {
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.EAGAIN):
			if err := awaitRoom(socket); err != nil {
				return err
			}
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

// readByte returns a copy of the next byte.
func (p *Pipe) readByte() ([]byte, error) {
	b := make([]byte, 1)
	_, err := unix.Read(p.readEnd, b)
	return b, os.NewSyscallError("read", err)
}

// awaitRoom waits until three quarters of the send buffer are free.
func awaitRoom(socket int) error {
	for {
		polled := []unix.PollFd{{Fd: int32(socket), Events: unix.POLLOUT}}
		_, err := unix.Poll(polled, -1)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if polled[0].Revents&(unix.POLLHUP|unix.POLLERR) != 0 {
			err = unix.EPIPE
		}
		return os.NewSyscallError("poll", err)
	}
}

// Bounds of the pause between two checks of a socket in which a few bytes are left.
const (
	minPause = 10 * time.Microsecond
	maxPause = 10 * time.Millisecond
)

// awaitReceipt waits until the peer has read all that was sent. Linux has no event for that, but the smallest send
// buffer has room only when it is nearly empty.
func awaitReceipt(socket int) error {
	setSendBuffer(socket, 0)
	poll := wait.Backoff{Min: minPause, Max: maxPause}
	for {
		if err := awaitRoom(socket); err != nil {
			return err
		}
		memory, err := unix.IoctlGetUint32(socket, unix.SIOCOUTQ)
		if err != nil {
			return os.NewSyscallError("ioctl", err)
		}
		if memory <= 1 { // the kernel counts one byte while it wakes the sender
			return nil
		}
		time.Sleep(poll.Next())
	}
}
