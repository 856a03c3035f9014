package export

import (
	"context"
	"net"
	"time"

	"mars/device/kernel"
)

// connServer is an export that can serve connections without a handshake: *device.Export.
type connServer interface {
	Join(nc net.Conn, received []byte) (kernel.Conn, error)
	OldestRequest() time.Duration
	OpenCountWithout(pid int) int
	Cut()
}

// blockExport is an export that also has a block device.
type blockExport struct {
	Exported
	dev BlockDevice

	adopted         bool  // an earlier marsd has created the device
	wantedBlockSize int64 // block size of the resource when the device was attached; 0: none
	blockSizeStored bool  // the block size of the device was stored in the tree
}

func (b *blockExport) OpenCount() int {
	sockets := b.Exported.OpenCount()
	if pid := b.dev.PID(); pid != 0 {
		if j, ok := b.Exported.(connServer); ok {
			sockets = j.OpenCountWithout(pid)
		}
	}
	return sockets + b.dev.State().Users.Count()
}
func (b *blockExport) InFlight() int { return max(b.Exported.InFlight(), b.dev.InFlight()) }

// Stop detaches the block device, then closes the sockets. It fails with kernel.ErrInUse if the block device is open.
func (b *blockExport) Stop(ctx context.Context) error {
	if err := b.dev.Detach(ctx); err != nil {
		return err
	}
	return b.Exported.Stop(ctx)
}

// reservable is a device that can refuse new clients.
type reservable interface{ Reserve(reason string) }
