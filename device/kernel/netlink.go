package kernel

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/mdlayher/genetlink"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Netlink controls the kernel's NBD driver. The driver executes one command at a time: with many devices a call can
// take seconds.
type Netlink interface {
	// Connect makes a device and returns its index. It returns EBUSY if the requested index is in use.
	Connect(s *Setup) (index int, err error)
	// Reconfigure gives a device new sockets in place of dead ones. The kernel closes surplus sockets without an error,
	// and their other end reads the end of the stream. EINVAL: the device does not exist, or has another marker.
	Reconfigure(s *Setup) error
	// Resize changes the size of a connected device, open or not.
	Resize(index int, backend string, size int64) error
	// Disconnect removes a device, even if it is in use; its users get EIO. It returns nil if there is no such device.
	Disconnect(index int) error
	// Status reports whether the device with this index is connected.
	Status(index int) (connected bool, err error)
}

// ErrNoNBD means that this kernel has no NBD driver, or that this process may not use it.
var ErrNoNBD = errors.New("the kernel offers no NBD driver")

// genl implements Netlink. Each call has its own socket, so a late reply to another call cannot be mistaken for its
// own.
type genl struct{ family uint16 }

// netlinkTimeout limits the wait for a reply of the kernel.
const netlinkTimeout = 10 * time.Second

// findNetlink finds the driver. Its module must be loaded.
func findNetlink() (*genl, error) {
	c, err := genetlink.Dial(nil)
	if err != nil {
		return nil, fmt.Errorf("%w: netlink: %w", ErrNoNBD, err)
	}
	defer c.Close()
	f, err := c.GetFamily(familyName)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("%w: module nbd is not loaded", ErrNoNBD)
	case err != nil:
		return nil, fmt.Errorf("%w: look for it by netlink: %w", ErrNoNBD, err)
	}
	g := &genl{f.ID}
	// This disconnect without an index is always refused; EPERM means that this process may not use the driver. The
	// kernel logs "must specify an index to disconnect", which is harmless.
	if _, err := g.call(cmdDisconnect, true, nil); errors.Is(err, unix.EPERM) {
		return nil, fmt.Errorf("%w: this process may not use it: it takes CAP_SYS_ADMIN outside of any container", ErrNoNBD)
	}
	return g, nil
}

// call sends a command and returns the payload of its reply. ack is set for commands that are acknowledged instead of
// getting a reply.
func (g *genl) call(cmd uint8, ack bool, data []byte) ([]byte, error) {
	c, err := genetlink.Dial(nil)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	flags := netlink.Request
	if ack {
		flags |= netlink.Acknowledge
	}
	req, err := c.Send(genetlink.Message{Header: genetlink.Header{Command: cmd, Version: familyVersion}, Data: data}, g.family, flags)
	if err != nil {
		return nil, err
	}
	// Send returns when the kernel has executed the command, after waiting for those of other processes. So the
	// deadline starts here: after a timeout during Connect the device would exist and be made a second time.
	if err := c.SetDeadline(time.Now().Add(netlinkTimeout)); err != nil {
		return nil, err
	}
	msgs, replies, err := c.Receive()
	if err == nil {
		err = netlink.Validate(req, replies)
	}
	if err != nil {
		return nil, err
	}
	for _, m := range msgs {
		if len(m.Data) > 0 {
			return m.Data, nil
		}
	}
	return nil, nil
}

func (g *genl) Connect(s *Setup) (int, error) {
	data, err := s.encode(true)
	if err != nil {
		return -1, err
	}
	answer, err := g.call(cmdConnect, false, data)
	if err != nil {
		return -1, fmt.Errorf("connect: %w", err)
	}
	return decodeIndex(answer)
}

func (g *genl) Reconfigure(s *Setup) error {
	data, err := s.encode(false)
	if err != nil {
		return err
	}
	if _, err := g.call(cmdReconfigure, true, data); err != nil {
		return fmt.Errorf("reconfigure nbd%d: %w", s.Index, err)
	}
	return nil
}

func (g *genl) Resize(index int, backend string, size int64) error {
	data, err := encodeResize(index, backend, size)
	if err != nil {
		return err
	}
	if _, err := g.call(cmdReconfigure, true, data); err != nil {
		return fmt.Errorf("resize nbd%d to %d bytes: %w", index, size, err)
	}
	return nil
}

func (g *genl) Disconnect(index int) error {
	data, err := encodeIndex(index)
	if err != nil {
		return err
	}
	if _, err := g.call(cmdDisconnect, true, data); err != nil {
		return fmt.Errorf("disconnect nbd%d: %w", index, err)
	}
	return nil
}

func (g *genl) Status(index int) (bool, error) {
	data, err := encodeIndex(index)
	if err != nil {
		return false, err
	}
	answer, err := g.call(cmdStatus, false, data)
	if err != nil {
		return false, fmt.Errorf("status of nbd%d: %w", index, err)
	}
	connected, err := decodeStatus(answer)
	return connected[index], err
}
