package export

import (
	"context"
	"fmt"
	"slices"
	"time"

	"mars/cluster/model/remote"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/internal/sys/logkey"
)

// handOverTimeout limits how long a reload waits for a connection that is not ready to be handed over. All other
// clients of the device wait meanwhile.
const handOverTimeout = 5 * time.Second

// maxClientWait limits how long inherited clients of the socket wait for a device that this marsd cannot serve.
const maxClientWait = 5 * time.Minute

// export returns the device without its block device; nil if there is none.
func (d *Device) export() Exported {
	if b := d.block(); b != nil {
		return b.Exported
	}
	return d.current
}

// handsOver reports whether the sockets of the device go to the next marsd.
func (d *Device) handsOver() bool {
	return d.current != nil && d.cfg.HandOver()
}

// leaveBlock leaves the block device to the next marsd, and returns what that needs to take it over.
func (d *Device) leaveBlock(ctx context.Context) []nbd.Handed {
	b := d.block()
	if b == nil {
		return nil
	}
	d.log.Info("leaving the block device to the next marsd", "users", b.dev.State().Users.String())
	if d.handsOver() {
		return b.dev.HandOver(ctx)
	}
	b.dev.Leave()
	return nil
}

// resume serves the inherited clients of the socket. It returns the parts that belong to the block device.
func (d *Device) resume(x Exported) (rest []nbd.Handed) {
	list := d.cfg.Inherited()
	if err := x.Resume(list); err != nil {
		d.log.Warn("cannot take over a client of an earlier marsd", logkey.Err, err)
	}
	return slices.DeleteFunc(list, func(h nbd.Handed) bool {
		if h.Kind == nbdproto.HandedKernel || h.Kind == nbdproto.HandedFuse {
			return false
		}
		h.Socket.Close()
		return true
	})
}

// closeWaiting disconnects inherited clients that have waited for too long, or for a resource that has left this node.
func (d *Device) closeWaiting() {
	if d.cfg.Waiting.Exists() && (!remote.MayHaveDevice(d.tree, d.res, d.node) || time.Since(d.leftover.since) > maxClientWait) {
		d.log.Error("disconnecting the clients of an earlier marsd: this one cannot serve the device")
		d.cfg.Waiting.Close()
	}
}

// clientsWait returns the message that inherited clients wait.
func (d *Device) clientsWait() string {
	return fmt.Sprintf("device of %s on %s: its clients wait since the reload of marsd at %s; "+
		"if that does not end they are disconnected at %s",
		d.name, d.node, d.leftover.since.Format(time.RFC3339), d.leftover.since.Add(maxClientWait).Format(time.RFC3339))
}
