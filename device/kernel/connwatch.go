package kernel

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// connWatch watches the server's end of a connection, to see whether the kernel has cut it. The server itself notices
// that only when its requests in flight are finished.
type connWatch struct {
	fd  int // duplicate of the socket; -1 = none
	cut bool
}

// watchConn returns the connWatch of a connection. It must be called before the server owns nc.
func watchConn(nc net.Conn) *connWatch {
	w := &connWatch{fd: -1}
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return w
	}
	if raw, err := sc.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) {
			if dup, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0); err == nil {
				w.fd = dup
			}
		})
	}
	return w
}

func (w *connWatch) close() {
	if w.fd >= 0 {
		unix.Close(w.fd)
		w.fd = -1
	}
}

// hungUp reports whether the kernel has shut down the connection.
func (w *connWatch) hungUp() bool {
	if w.fd < 0 {
		return false
	}
	p := []unix.PollFd{{Fd: int32(w.fd)}}
	n, err := unix.Poll(p, 0)
	return err == nil && n > 0 && p[0].Revents&unix.POLLHUP != 0
}

// liveConns returns the number of connections that the kernel uses. The caller holds d.mu.
func (d *Device) liveConns() (n int) {
	for _, l := range d.conns {
		if !l.cut {
			n++
		}
	}
	return n
}

// missingConns returns how many connections the kernel should get now. The caller holds d.mu.
//
// The kernel cuts a connection when a request takes longer than Config.Timeout, and sends the request again on another
// one. While the server is busy with requests of cut connections, more connections would only get the same requests
// again. So the device pauses until the server has finished them. But the kernel waits for a connection only as long as
// Config.DeadConn, so it gets one periodically. This way a request that never ends causes a pause, not an error.
func (d *Device) missingConns() int {
	living := d.liveConns()
	if d.atConnLimit {
		return 0
	}
	if stuck := len(d.conns) - living; stuck == 0 {
		return max(0, d.driver.connections()-living)
	}
	if living == 0 && d.k.since(d.lastConnected) >= d.k.cfg.DeadConn/3 {
		return 1
	}
	return 0
}

// acceptConnLimit stops further attempts to add connections until one ends. It is called after the kernel has dropped
// new connections several times: the kernel takes only as many as the device had when it was made, perhaps with another
// Config.Connections.
func (d *Device) acceptConnLimit() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.atConnLimit = d.liveConns() > 0 && d.liveConns() == len(d.conns)
}

// findCutConns flags the connections that the kernel has cut.
func (d *Device) findCutConns() {
	d.mu.Lock()
	cut := 0
	for _, l := range d.conns {
		if !l.cut && l.hungUp() {
			l.cut, d.atConnLimit = true, false
			cut++
		}
	}
	missing := d.missingConns() > 0
	d.mu.Unlock()
	if cut > 0 {
		d.log.Warn("the kernel has cut connections of the block device: requests take too long", "connections", cut)
		d.updateConnections()
	}
	if missing {
		d.kick()
	}
}
