package kernel

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/format/nbdproto"
)

// sendBuffer is the size of the send buffers of the sockets, in bytes.
const sendBuffer = 2 << 20

// nbdDriver is the driver of a Device of NBD.
type nbdDriver struct{ *Device }

func (d nbdDriver) connections() int { return d.k.cfg.Connections }
func (d nbdDriver) leave()           {}

func (d nbdDriver) isOurs(index int) (bool, error) {
	connected, err := d.k.cfg.Netlink.Status(index)
	if err != nil || !connected || !d.k.cfg.Files.Marks() {
		return connected, err // without markers the saved index is the only evidence
	}
	markers, err := d.k.cfg.Files.Backends()
	if err != nil {
		return false, err
	}
	return markers[index] == d.k.backend(d.spec.Resource), nil
}

// socketPairs makes n socket pairs, serves one end of each, and returns the other ends for the kernel.
func (d nbdDriver) socketPairs(n int) (fds []int, free func(), err error) {
	free = func() {
		for _, fd := range fds {
			unix.Close(fd)
		}
	}
	for range n {
		p, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			free()
			return nil, nil, fmt.Errorf("socket pair: %w", err)
		}
		fds = append(fds, p[1])
		for _, fd := range p {
			// The largest request fits, so no sender waits for the other end to read.
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, sendBuffer)
		}
		f := os.NewFile(uintptr(p[0]), "nbd")
		nc, err := net.FileConn(f)
		f.Close()
		if err == nil {
			err = d.serve(nc, nil)
		}
		if err != nil {
			free()
			return nil, nil, err
		}
	}
	return fds, free, nil
}

// serve passes a connection to the server (Spec.Serve) and watches it.
func (d *Device) serve(nc net.Conn, received []byte) error {
	w := watchConn(nc)
	c, err := d.spec.Serve(nc, received)
	if err != nil {
		w.close()
		return err
	}
	d.track(c, w)
	return nil
}

// errDisconnected means that the kernel accepts no connections for a device until its last user has closed it.
var errDisconnected = errors.New("it was disconnected while it was open (nbd-client -d) and gives only I/O errors; " +
	"umount or close it, then marsd attaches it again")

// wasRemoved reports whether a marsd has removed this NBD device under a user, who keeps it and its marker in the
// kernel. It can never be served again, so its resource needs a new device.
func (k *Kernel) wasRemoved(resource string, index int) bool {
	if index >= firstUblk || k.linksTo(resource, index) {
		return false
	}
	err := k.cfg.Netlink.Reconfigure(k.setup(resource, index, nil))
	return errors.Is(err, unix.EINVAL)
}

// reconnect gives new connections to a device that lacks some. The kernel takes them only in place of connections that
// it knows to be dead. It drops the others, and run tries again.
func (d nbdDriver) reconnect(index, missing int) error {
	fds, free, err := d.socketPairs(missing)
	if err != nil {
		return err
	}
	s := d.k.setup(d.spec.Resource, index, fds)
	err = d.k.cfg.Netlink.Reconfigure(s)
	free()
	if errors.Is(err, unix.EINVAL) { // the driver still reports it as connected, with its marker
		return fmt.Errorf("%w: %w", errDisconnected, err)
	}
	if err != nil {
		return err
	}
	time.Sleep(settleTime)
	return d.publish(index)
}

func (d nbdDriver) create(index int, size, block int64) (int, error) {
	// The kernel has no connections of this device left.
	fds, free, err := d.socketPairs(d.k.cfg.Connections)
	if err != nil {
		return 0, err
	}
	defer free()
	s := d.k.setup(d.spec.Resource, index, fds)
	s.Size = size
	s.BlockSize = block
	s.ServerFlags = d.spec.serverFlags()
	got, err := d.k.cfg.Netlink.Connect(s)
	if index >= 0 && errors.Is(err, unix.EBUSY) {
		s.Index = -1 // the index now belongs to another program, or its old device is still open
		got, err = d.k.cfg.Netlink.Connect(s)
	}
	if err != nil {
		return 0, err
	}
	d.taken(got)
	d.tune(got)
	return got, nil
}

// serverFlags returns the transmission flags of the device.
func (s *Spec) serverFlags() uint16 {
	switch {
	case s.ReadOnly:
		return transmissionFlags&^(nbdproto.TransTrim|nbdproto.TransWriteZeroes) | nbdproto.TransReadOnly
	case s.NoTrim:
		return transmissionFlags &^ nbdproto.TransTrim
	}
	return transmissionFlags
}

func (k *Kernel) setup(resource string, index int, fds []int) *Setup {
	return &Setup{Index: index, Timeout: k.cfg.Timeout, DeadConn: k.cfg.DeadConn, Backend: k.backend(resource), Sockets: fds}
}

func (d nbdDriver) resize(index int, size int64) error {
	return d.k.cfg.Netlink.Resize(index, d.k.backend(d.spec.Resource), size)
}

// Settings of the queue. A scheduler would only reorder requests that the log puts in their order anyway.
var tuning = []struct{ attr, value string }{
	{"queue/scheduler", "none"},
	{"queue/rotational", "0"},
	{"queue/add_random", "0"},
}

func (d nbdDriver) tune(index int) {
	for _, t := range tuning {
		if err := d.k.cfg.Files.Set(deviceName(index), t.attr, t.value); err != nil {
			d.log.Debug("setting of the block device", keyPath, t.attr, keyErr, err)
		}
	}
}
