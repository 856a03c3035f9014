package export

import "context"

// RemakeBlock returns a function that replaces the block device with a read-only or a writable one; nil if there is
// nothing to replace. That function detaches the old device, or fails with kernel.ErrInUse if the device is in use. Its
// result, apply, attaches the new device. The sockets stay.
//
// blockdev --setro would need no new device, but the kernel keeps that flag for the device number, so it would also
// affect the next program that gets this number.
func (d *Device) RemakeBlock(readOnly bool) func(context.Context) (apply func(), err error) {
	b := d.block()
	if b == nil || b.readOnly == readOnly {
		return nil
	}
	return func(ctx context.Context) (func(), error) {
		ctx, cancel := context.WithTimeout(ctx, CloseTimeout)
		defer cancel()
		if err := b.dev.Detach(ctx); err != nil {
			return nil, err
		}
		return func() { d.current = d.attach(b.Exported, nil, readOnly) }, nil
	}
}

// wantsReadOnly reports whether a new block device has to be read-only.
func (d *Device) wantsReadOnly() bool { return d.cfg.ReadOnly != nil && d.cfg.ReadOnly() }
