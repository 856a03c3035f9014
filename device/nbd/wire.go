package nbd

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/sys/inplace"
)

// wire is the socket of a connection in the transmission phase. One goroutine reads, and at most one writes at any
// time.
type wire interface {
	// Read is like io.Reader. After StopReading it returns io.EOF.
	Read(p []byte) (int, error)
	// ReadRequest reads at a request boundary, where another process can continue. After Release it returns
	// errReleased.
	ReadRequest(p []byte) (int, error)
	// Writev sends all of bufs and waits for the peer as long as necessary. It may change bufs.
	Writev(bufs [][]byte) error
	// TryWritev sends what the socket takes without waiting, and returns the number of bytes.
	TryWritev(bufs [][]byte) (int, error)
	// HungUp reports whether the peer has closed the connection or is unreachable.
	HungUp() bool
	// Peek returns the data that a peer has sent before it hung up and that Read has not returned yet.
	Peek() []byte
	// StopReading ends a blocked Read and all later ones.
	StopReading()
	// Shutdown ends both directions of the connection and all waits.
	Shutdown()
	// Close frees the socket, when no goroutine reads or writes any more. StopReading and Shutdown do nothing afterwards.
	Close()
}

// newWire returns the fastest wire for a connection whose handshake has ended. It owns nc. Read returns unread
// before the data of nc.
func newWire(nc net.Conn, unread []byte) wire {
	if w := newSockWire(nc); w != nil {
		w.unread = unread
		nc.Close() // w has a duplicate of the socket, outside the runtime's poller
		return w
	}
	return &connWire{nc: nc, raw: nc, peeked: unread}
}

// connWire is a wire over any net.Conn.
type connWire struct {
	nc      net.Conn
	raw     net.Conn // the socket below TLS, or nc itself
	stopped atomic.Bool
	peeked  []byte // data that Peek has received and Read has not returned yet
}

func (w *connWire) Read(p []byte) (int, error) {
	if len(w.peeked) > 0 && !w.stopped.Load() {
		n := copy(p, w.peeked)
		w.peeked = w.peeked[n:]
		return n, nil
	}
	n, err := w.nc.Read(p)
	if err != nil && w.stopped.Load() {
		err = io.EOF
	}
	return n, err
}

// Peek has to read, because the data in the socket is encrypted. It does not wait, because the peer has hung up, and it
// keeps no more than the socket's receive buffer.
func (w *connWire) Peek() []byte {
	rest, _ := io.ReadAll(w.nc) // the next Read returns the error
	w.peeked = append(w.peeked, rest...)
	return w.peeked
}

func (w *connWire) ReadRequest(p []byte) (int, error) { return w.Read(p) }

func (w *connWire) Writev(bufs [][]byte) error {
	nb := net.Buffers(bufs)
	_, err := nb.WriteTo(w.nc)
	return err
}

func (w *connWire) TryWritev([][]byte) (int, error) { return 0, nil }

func (w *connWire) StopReading() {
	w.stopped.Store(true)
	w.nc.SetReadDeadline(time.Unix(1, 0))
}

func (w *connWire) Close() { w.nc.Close() }

// HungUp implements wire.
func (w *connWire) HungUp() (gone bool) {
	if sc, ok := w.raw.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			raw.Control(func(fd uintptr) { gone = hungUp(int(fd), true) })
		}
	}
	return gone
}

func (w *connWire) Shutdown() {
	w.stopped.Store(true)
	w.raw.Close() // closing nc would first send a TLS alert, which can block
}

// sockWire is a wire over a socket whose descriptor it owns, for two reasons. It can send without waiting
// (MSG_DONTWAIT), so the goroutine that completes a request can send the reply. And a receive blocks in the kernel for
// up to idleAfter before it uses the runtime's poller: under load that saves two system calls, a thread switch and a
// scheduling round for each request, while an idle connection needs no thread.
type sockWire struct {
	fd      int
	isUnix  bool
	unread  []byte // data that another process has read from fd, and Read has not returned yet
	stopped atomic.Bool
	idle    atomic.Bool // a receive waits in the poller, without a thread
	spinner spinner
	yielded time.Time // when the receiving goroutine last passed through the scheduler
	// released is set when another process continues to serve the connection: no further request is read.
	released atomic.Bool

	mu      sync.Mutex // keeps the descriptor open during a shutdown
	closed  bool
	waiting *os.File // file of the receive that waits in the poller, or nil
}

// errReleased ends a connection with the socket still open.
var errReleased = errors.New("handed over to another process")

// idleAfter is how long a receive blocks its thread before the connection counts as idle.
const idleAfter = 20 * time.Millisecond

// yieldInterval is how often the receiving goroutine passes through the scheduler. After 10 ms without that, the runtime
// takes its processor away in each system call, and then looks for more such calls every 20 µs.
const yieldInterval = 5 * time.Millisecond

// newSockWire returns nil if nc is not a socket that can be taken over.
func newSockWire(nc net.Conn) *sockWire {
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	w := &sockWire{fd: -1}
	_, w.isUnix = nc.(*net.UnixConn)
	raw.Control(func(fd uintptr) {
		dup, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return
		}
		tv := unix.NsecToTimeval(idleAfter.Nanoseconds())
		if err := unix.SetsockoptTimeval(dup, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv); err != nil {
			unix.Close(dup)
			return
		}
		w.fd = dup
	})
	if w.fd < 0 {
		return nil
	}
	unix.SetNonblock(w.fd, false)
	return w
}

func (w *sockWire) Read(p []byte) (int, error) { return w.read(p, false) }

func (w *sockWire) ReadRequest(p []byte) (int, error) { return w.read(p, true) }

func (w *sockWire) read(p []byte, atRequest bool) (int, error) {
	for !w.stopped.Load() {
		if atRequest && w.released.Load() {
			return 0, errReleased
		}
		if len(w.unread) > 0 {
			n := copy(p, w.unread)
			w.unread = w.unread[n:]
			if len(w.unread) == 0 {
				w.unread = nil // frees a large payload
			}
			return n, nil
		}
		if time.Since(w.yielded) > yieldInterval {
			runtime.Gosched()
			w.yielded = time.Now()
		}
		if atRequest {
			if n, ok := w.spinner.receive(w.fd, p, maxSpinners); ok {
				return n, nil
			}
		}
		began := time.Now()
		n, err := unix.Read(w.fd, p)
		switch {
		case n > 0:
			w.spinner.recordWait(time.Since(began))
			return n, nil
		case err == nil:
			return 0, io.EOF
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
			w.waitIdle()
		default:
			return 0, os.NewSyscallError("read", err)
		}
	}
	return 0, io.EOF
}

// waitIdle waits in the poller until there may be something to read. If it cannot use the poller it returns at once,
// and the next receive blocks its thread again.
func (w *sockWire) waitIdle() {
	dup, err := unix.FcntlInt(uintptr(w.fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return
	}
	// Both descriptors share the flag. Sends do not depend on it.
	unix.SetNonblock(dup, true)
	f := os.NewFile(uintptr(dup), "nbd") // NewFile registers it in the poller because it is non-blocking
	defer f.Close()
	w.setWaiting(f)
	defer w.setWaiting(nil)
	w.idle.Store(true)
	defer w.idle.Store(false)
	if raw, err := f.SyscallConn(); err == nil {
		// The function has to poll first: the runtime does not report an event that came before the wait began.
		raw.Read(func(fd uintptr) bool {
			n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			failed := err != nil && !errors.Is(err, unix.EINTR)
			return n > 0 || failed || w.stopped.Load() || w.released.Load()
		})
	}
	unix.SetNonblock(w.fd, false)
}

func (w *sockWire) setWaiting(f *os.File) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = f
}

// Release ends ReadRequest after at most idleAfter.
func (w *sockWire) Release() {
	w.released.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting != nil {
		w.waiting.SetReadDeadline(time.Unix(1, 0))
	}
}

// Take marks the wire as closed and returns its open descriptor, or -1 if it is closed already.
func (w *sockWire) Take() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return -1
	}
	w.closed = true
	return w.fd
}

// send sends all of bufs. If wait is false, it sends only what the socket takes at once.
func (w *sockWire) send(bufs [][]byte, wait bool) (sent int, err error) {
	for len(bufs) > 0 {
		var n int
		if len(bufs) == 1 {
			n, err = unix.SendmsgN(w.fd, bufs[0], nil, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
		} else {
			n, err = unix.SendmsgBuffers(w.fd, bufs, nil, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
		}
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN) && !wait:
			return sent, nil
		case errors.Is(err, unix.EAGAIN):
			// A slow client blocks a thread. Shutdown ends the poll, too.
			unix.Poll([]unix.PollFd{{Fd: int32(w.fd), Events: unix.POLLOUT}}, -1)
		case err != nil:
			return sent, os.NewSyscallError("sendmsg", err)
		default:
			sent += n
			bufs = consume(bufs, n)
		}
	}
	return sent, nil
}

func (w *sockWire) Writev(bufs [][]byte) error {
	_, err := w.send(bufs, true)
	return err
}

func (w *sockWire) TryWritev(bufs [][]byte) (int, error) { return w.send(bufs, false) }

// takesPages reports whether w is a plain unix socket. On TCP, sendPages would wait a round trip for each reply.
func takesPages(w wire) bool {
	s, ok := w.(*sockWire)
	return ok && s.isUnix
}

// sendPages sends spliced pages, on a wire that takes them.
func sendPages(w wire, pages inplace.Pages) error { return pages.Send(w.(*sockWire).fd) }

func (w *sockWire) shut(how int) {
	w.stopped.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		unix.Shutdown(w.fd, how)
	}
}

// StopReading ends a receive that blocks in the kernel, and one that waits in the poller, because shutdown makes the
// socket readable.
func (w *sockWire) StopReading() { w.shut(unix.SHUT_RD) }

// Drain makes Read return io.EOF after the data that has arrived. The peer can send no more.
func (w *sockWire) Drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		unix.Shutdown(w.fd, unix.SHUT_RD)
	}
}

func (w *sockWire) Shutdown() { w.shut(unix.SHUT_RDWR) }

// HungUp implements wire.
func (w *sockWire) HungUp() bool { return hungUp(w.fd, !w.isUnix) }

// hungUp implements wire.HungUp for a socket.
func hungUp(fd int, mayBeTCP bool) bool { return pollHungUp(fd) || (mayBeTCP && peerClosedTCP(fd)) }

// pollHungUp reports whether the connection has ended in both directions. StopReading alone does not count.
func pollHungUp(fd int) bool {
	p := []unix.PollFd{{Fd: int32(fd)}}
	n, err := unix.Poll(p, 0)
	return err == nil && n > 0 && p[0].Revents&(unix.POLLHUP|unix.POLLERR) != 0
}

// tcpCloseWait is TCP_CLOSE_WAIT: the peer has closed its side.
const tcpCloseWait = 8

// peerClosedTCP reports whether the peer of a TCP connection has closed its side.
func peerClosedTCP(fd int) bool {
	info, err := unix.GetsockoptTCPInfo(fd, unix.SOL_TCP, unix.TCP_INFO) // fails on a unix socket
	return err == nil && info.State == tcpCloseWait
}

func (w *sockWire) Peek() []byte {
	n, err := unix.IoctlGetInt(w.fd, unix.TIOCINQ)
	if err != nil || n <= 0 {
		return w.unread
	}
	p := make([]byte, n)
	if n, _, err = unix.Recvfrom(w.fd, p, unix.MSG_PEEK|unix.MSG_DONTWAIT); err != nil {
		return w.unread
	}
	return slices.Concat(w.unread, p[:n])
}

func (w *sockWire) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.closed = true
		unix.Close(w.fd)
	}
}

// consume removes the first n bytes from bufs, in place.
func consume(bufs [][]byte, n int) [][]byte {
	for len(bufs) > 0 && n >= len(bufs[0]) {
		n -= len(bufs[0])
		bufs = bufs[1:]
	}
	if n > 0 {
		bufs[0] = bufs[0][n:]
	}
	return bufs
}

// peerCred returns the process of a client on this machine; nil if it is not known.
func peerCred(nc net.Conn) (cred *unix.Ucred) {
	u, ok := nc.(*net.UnixConn)
	if !ok {
		return nil
	}
	if raw, err := u.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) {
			if c, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				cred = c
			}
		})
	}
	return cred
}

// peerName describes a client for log lines: its address, or its process on a unix socket.
func peerName(nc net.Conn, cred *unix.Ucred) string {
	if cred != nil {
		return fmt.Sprintf("unix pid %d uid %d", cred.Pid, cred.Uid)
	}
	if _, ok := nc.(*net.UnixConn); ok {
		return "unix"
	}
	if a := nc.RemoteAddr(); a != nil {
		return a.String()
	}
	return "unknown"
}
