package export

import "context"

// blockExport is an export that also has a block device.
type blockExport struct {
	*socketExport
	dev         BlockDevice
	devReserve  reservable
	devHandOver handable // nil: Leave is enough, or all that it can do

	adopted         bool  // an earlier marsd has created the device
	wantedBlockSize int64 // block size of the resource when the device was attached; 0: none
	blockSizeStored bool  // the block size of the device was stored in the tree
}

func (b *blockExport) OpenCount() int {
	sockets := b.Exported.OpenCount()
	if pid := b.dev.PID(); pid != 0 {
		sockets = b.conns.OpenCountWithout(pid)
	}
	return sockets + b.dev.State().Users.Count()
}

// Reserve refuses new clients of the sockets and of the block device.
func (b *blockExport) Reserve(reason string) {
	b.socketExport.Reserve(reason)
	b.devReserve.Reserve(reason)
}

func (b *blockExport) InFlight() int { return max(b.Exported.InFlight(), b.dev.InFlight()) }

// Stop detaches the block device, then closes the sockets. It fails with kernel.ErrInUse if the block device is open.
func (b *blockExport) Stop(ctx context.Context) error {
	if err := b.dev.Detach(ctx); err != nil {
		return err
	}
	return b.Exported.Stop(ctx)
}
