package export

import (
	"context"
	"errors"
	"time"

	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/sys/logkey"
)

// leftover is a device that an earlier marsd has left, until it is served or removed: a block device in the kernel, and
// the sockets of Config.Waiting.
type leftover struct {
	index     int // of the block device; -1: none
	since     time.Time
	clients   int  // connections to the socket
	inUse     bool // clients have had it open since that marsd ended
	users     kernel.Users
	lastCheck time.Time
}

func (l *leftover) exists() bool { return l.index >= 0 }

func (d *Device) hasLeftover() bool { return d.leftover.exists() || d.cfg.Waiting.Exists() }

// checkInterval is how often marsd searches for users of a leftover device.
const checkInterval = time.Second

// leftoverInUse reports whether clients have had the leftover device open since the first check. A process that opens
// it later does not count: it has not read anything yet, and may only be a program that scans all devices.
func (d *Device) leftoverInUse() bool {
	l := &d.leftover
	if time.Since(l.lastCheck) < checkInterval {
		return l.inUse
	}
	first := l.lastCheck.IsZero()
	l.clients, l.users = d.cfg.Waiting.Users()
	k, isKernel := d.cfg.Block.(kernelDevices)
	if dropped := isKernel && k.Dropped(d.name, l.index); l.exists() && !dropped {
		l.users = d.cfg.Block.Users(l.index)
	}
	l.lastCheck = time.Now()
	l.inUse = l.clients+l.users.Count() > 0 && (first || l.inUse)
	time.AfterFunc(checkInterval, d.r.Wake)
	return l.inUse
}

// removeTimeout limits the removal of a device that no marsd serves.
const removeTimeout = 2 * time.Second

// RemoveLeftover removes the device of an earlier marsd, because this node is not to be primary any more.
func (d *Device) RemoveLeftover(ctx context.Context) (apply func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	if d.leftover.exists() {
		err = d.cfg.Block.Drop(ctx, d.name, d.leftover.index, false)
	}
	switch {
	case errors.Is(err, kernel.ErrInUse):
		// The device was opened meanwhile, or the kernel has data to write. Both would get errors, so it is served
		// until they have finished.
		return func() {
			d.leftover.inUse, d.leftover.lastCheck = true, time.Now()
			time.AfterFunc(checkInterval, d.r.Wake)
		}, nil
	case err != nil:
		return func() {
			d.retry.Fail(err.Error(), d.r.Wake)
			d.log.Error("cannot remove the block device of an earlier marsd", logkey.Err, err)
		}, nil
	}
	d.cfg.Waiting.Close()
	return func() {
		d.log.Info("removed the device of an earlier marsd: it is not in use, and this node is not the designated primary")
		d.leftover = leftover{index: -1}
	}, nil
}

// CloseInherited closes the connections of a device that is not served any more.
func CloseInherited(list []nbd.Handed) {
	for _, h := range list {
		h.Socket.Close()
	}
}
