package forward

import (
	"sync/atomic"
	"time"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/sys/inplace"
)

// Route lets all volumes of a resource switch together between local and forwarded I/O. All exports use it as their
// device.Space. It leads to a Client, or else to the engine of this node. It must lead to one of them while an export
// exists.
type Route struct {
	WriterLock *WriterLock
	to         atomic.Pointer[destination]
}

type destination struct {
	device.Space
	engine bool
}

// UseEngine leads later requests to the engine of this node.
func (r *Route) UseEngine(engine device.Space) { r.use(destination{engine, true}) }

// UseClient leads later requests to a client.
func (r *Route) UseClient(c *Client) { r.use(destination{c, false}) }

func (r *Route) use(d destination) {
	if now := r.to.Load(); now == nil || *now != d {
		r.to.Store(&d)
	}
}

// moved reports whether a request has failed only because the route has changed.
func (r *Route) moved(from *destination, err error) bool {
	turnedAway := err == errEnded || (err == errNotWriter && from.engine)
	return turnedAway && r.to.Load() != from
}

// Submit executes ops, if this device may write.
func (r *Route) Submit(ops []nbd.Op) (err error) {
	r.WriterLock.noteUse()
	d := r.to.Load()
	if d.engine {
		err = r.WriterLock.submit(nil, d.Space, ops)
	} else {
		err = d.Submit(ops)
	}
	if r.moved(d, err) {
		return r.Submit(ops)
	}
	return err
}

// ReadAt fills p from off.
func (r *Route) ReadAt(p []byte, off int64) error {
	r.WriterLock.noteUse()
	d := r.to.Load()
	if err := d.ReadAt(p, off); !r.moved(d, err) {
		return err
	}
	return r.ReadAt(p, off)
}

// Locate implements inplace.Locator.
func (r *Route) Locate(off, length int64) (inplace.Place, bool) {
	r.WriterLock.noteUse()
	return r.to.Load().Locate(off, length)
}

// Locate refuses each range. The connections of a Client outlast a failover, after which the disk of this node can go
// back in time.
func (*Client) Locate(int64, int64) (inplace.Place, bool) { return inplace.Place{}, false }

// Sync calls done when all answered writes are durable.
func (r *Route) Sync(done func(error)) {
	d := r.to.Load()
	if d.engine {
		d.Sync(done)
		return
	}
	d.Sync(func(err error) {
		if r.moved(d, err) {
			r.Sync(done)
		} else {
			done(err)
		}
	})
}

// The remaining methods of device.Space are those of the destination.

func (r *Route) Extents(dst []nbd.Extent, off, end int64, limit int) ([]nbd.Extent, error) {
	r.WriterLock.noteUse()
	return r.to.Load().Extents(dst, off, end, limit)
}
func (r *Route) TryReadAt(p []byte, off int64) (bool, error) {
	r.WriterLock.noteUse()
	return r.to.Load().TryReadAt(p, off)
}
func (r *Route) SyncNow() (bool, error)            { return r.to.Load().SyncNow() }
func (r *Route) Prefetch(off, length int64) error  { return r.to.Load().Prefetch(off, length) }
func (r *Route) HoldBack(op *nbd.Op) time.Duration { return r.to.Load().HoldBack(op) }
func (r *Route) Layout() volume.Layout             { return r.to.Load().Layout() }
func (r *Route) Size() int64                       { return r.to.Load().Size() }
func (r *Route) Trims(name string) bool            { return r.to.Load().Trims(name) }
func (r *Route) MinBlock() uint32                  { return r.to.Load().MinBlock() }
func (r *Route) FastZeroes() bool                  { return r.to.Load().FastZeroes() }
