package export

import (
	"context"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
)

// This file keeps the parts of a device that the previous marsd has handed over at a reload, until this marsd serves
// the device or closes it. Clients wait meanwhile.

// inheritedFuse is a device of nbdfuse: *kernel.FuseDevice.
type inheritedFuse interface {
	Refresh() kernel.Users
	PID() int
	HandOver(context.Context) []nbd.Handed
	Leave()
}

// Inherited keeps the sockets and the nbdfuse device of one device open across a reload. A nil Device has none. All
// methods can be called concurrently.
type Inherited struct {
	mu    sync.Mutex
	parts []nbd.Handed
	fuse  inheritedFuse // nil: none
}

// newInherited returns a Device that owns parts. If they include a device of nbdfuse, adopt has to watch it; it can return nil.
func newInherited(parts []nbd.Handed, adopt func([]nbd.Handed) inheritedFuse) *Inherited {
	d := &Inherited{parts: parts}
	if slices.ContainsFunc(parts, isFuse) {
		d.fuse = adopt(parts)
		d.parts = slices.DeleteFunc(slices.Clone(parts), isFuse)
	}
	return d
}

func isFuse(h nbd.Handed) bool { return h.Kind == nbdproto.HandedFuse }

// Exists reports whether clients can wait for the device on a socket.
func (d *Inherited) Exists() bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.parts, func(h nbd.Handed) bool { return h.Kind != nbdproto.HandedKernel })
}

// Users returns the number of connected clients, without nbdfuse, and the users of the device of nbdfuse.
func (d *Inherited) Users() (clients int, fuse kernel.Users) {
	if d == nil {
		return 0, fuse
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	nbdfuse := -1
	if d.fuse != nil {
		fuse, nbdfuse = d.fuse.Refresh(), d.fuse.PID()
	}
	for _, h := range d.parts {
		if h.Kind != nbdproto.HandedClient {
			continue
		}
		if pid, gone := peer(h.Socket); !gone && pid != nbdfuse {
			clients++
		}
	}
	return clients, fuse
}

// peer returns the process at the other end of a socket, 0 if it is not known, and whether it has disconnected.
func peer(socket *os.File) (pid int, gone bool) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, false
	}
	raw.Control(func(fd uintptr) {
		if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			pid = int(cred.Pid)
		}
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd)}}, 0)
		gone = err == nil && n > 0
	})
	return pid, gone
}

// Listener returns the listening socket if its path is path; otherwise nil. d still owns it.
func (d *Inherited) Listener(path string) *os.File {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range d.parts {
		if h.Kind == nbdproto.HandedListener && h.State == path {
			return h.Socket
		}
	}
	return nil
}

// Take returns all parts. The caller owns them, and d is empty afterwards.
func (d *Inherited) Take() []nbd.Handed {
	parts, fuse := d.take()
	if fuse != nil {
		parts = append(parts, fuse.HandOver(context.Background())...)
	}
	return parts
}

// Close disconnects the clients, and removes the socket and the device of nbdfuse.
func (d *Inherited) Close() {
	parts, fuse := d.take()
	for _, h := range parts {
		if h.Kind == nbdproto.HandedListener {
			os.Remove(h.State)
		}
		h.Socket.Close()
	}
	if fuse != nil {
		fuse.Leave() // after its connections: it would wait for requests in flight
	}
}

func (d *Inherited) take() (parts []nbd.Handed, fuse inheritedFuse) {
	if d == nil {
		return nil, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	parts, fuse = d.parts, d.fuse
	d.parts, d.fuse = nil, nil
	return parts, fuse
}
