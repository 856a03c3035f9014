package device

import (
	"fmt"
	"sync"
	"syscall"
	"time"

	"mars/device/internal/request"
	"mars/internal/format/volume"
	"mars/internal/sys/inplace"
)

// This file makes one volume of an address space the backend of a block device, for all front ends.
//
// The volumes of a resource share the backend below them, so their writes have one order, and a sync of one covers all.

// volumeBackend translates the offsets of a volume to the addresses of the backend that it embeds.
type volumeBackend struct {
	request.SparseBackend
	name   string
	layout func() volume.Layout
}

// NewVolumeBackend returns the backend of a volume. layout returns the present layout of space, and must not block.
func NewVolumeBackend(space request.SparseBackend, name string, layout func() volume.Layout) *volumeBackend {
	return &volumeBackend{space, name, layout}
}

// Size returns the size of the volume; 0 after it was removed.
func (b *volumeBackend) Size() int64 { return b.layout().SizeOf(b.name) }

// each calls f for the pieces of a range of the volume, until that fails or returns false.
func (b *volumeBackend) each(off, length int64, f func(volume.Piece) (more bool, err error)) error {
	l := b.layout()
	if size := l.SizeOf(b.name); off < 0 || length > size-off {
		return fmt.Errorf("%w: range %d+%d is beyond the end of the volume at %d", syscall.EINVAL, off, length, size)
	}
	for p := range l.PiecesOf(b.name, off, length) {
		if more, err := f(p); !more || err != nil {
			return err
		}
	}
	return nil
}

// ReadAt fills p from off.
func (b *volumeBackend) ReadAt(p []byte, off int64) error {
	return b.each(off, int64(len(p)), func(pc volume.Piece) (bool, error) {
		return true, b.SparseBackend.ReadAt(p[pc.Off-off:][:pc.Len], pc.Addr)
	})
}

// TryReadAt fills p if that is possible without waiting.
func (b *volumeBackend) TryReadAt(p []byte, off int64) (done bool, err error) {
	err = b.each(off, int64(len(p)), func(pc volume.Piece) (more bool, err error) {
		done, err = b.SparseBackend.TryReadAt(p[pc.Off-off:][:pc.Len], pc.Addr)
		return done, err
	})
	return done, err
}

// Locate implements inplace.Locator, for a range whose addresses follow each other.
func (b *volumeBackend) Locate(off, length int64) (place inplace.Place, ok bool) {
	_ = b.each(off, length, func(pc volume.Piece) (more bool, err error) { // a wrong range has no place
		if pc.Len == length {
			place, ok = inplace.Locate(b.SparseBackend, pc.Addr, length)
		}
		return false, nil
	})
	return place, ok
}

// batches holds values of type *[]request.Op.
var batches = sync.Pool{New: func() any { return new([]request.Op) }}

// Submit executes ops in their order.
func (b *volumeBackend) Submit(ops []request.Op) error {
	if b.name == volume.First && b.layout().IsPlain() {
		return b.SparseBackend.Submit(ops)
	}
	batch := batches.Get().(*[]request.Op)
	defer func() {
		clear(*batch) // the data belongs to the front end
		*batch = (*batch)[:0]
		batches.Put(batch)
	}()
	for i := range ops {
		op := &ops[i]
		if err := b.each(op.Off, op.Len, func(p volume.Piece) (bool, error) {
			part := *op
			part.Off = p.Addr
			part.Len = p.Len
			if op.Data != nil {
				part.Data = op.Data[p.Off-op.Off:][:p.Len]
			}
			*batch = append(*batch, part)
			return true, nil
		}); err != nil {
			return err
		}
	}
	return b.SparseBackend.Submit(*batch)
}

// Extents appends the extents from off on.
func (b *volumeBackend) Extents(dst []request.Extent, off, end int64, limit int) ([]request.Extent, error) {
	return b.extents(dst, off, end, limit, b.SparseBackend.Extents)
}

// extents appends the results of get for the pieces of a range, as long as each is complete.
func (b *volumeBackend) extents(dst []request.Extent, off, end int64, limit int,
	get func([]request.Extent, int64, int64, int) ([]request.Extent, error),
) ([]request.Extent, error) {
	most := len(dst) + limit
	err := b.each(off, end-off, func(p volume.Piece) (more bool, err error) {
		first := len(dst)
		dst, err = get(dst, p.Addr, p.Addr+p.Len, most-first)
		for _, x := range dst[first:] {
			p.Len -= x.Len
		}
		return p.Len == 0 && len(dst) < most, err
	})
	return dst, err
}

// Prefetch loads the beginning of a range into the cache.
func (b *volumeBackend) Prefetch(off, length int64) error {
	return b.each(off, length, func(p volume.Piece) (bool, error) { return false, b.SparseBackend.Prefetch(p.Addr, p.Len) })
}

// paced is a volume as a request.PacedBackend.
type paced struct {
	*volumeBackend
	Pace func(*request.Op) time.Duration // must not depend on the offset
}

// HoldBack returns the result of Pace.
func (p paced) HoldBack(op *request.Op) time.Duration { return p.Pace(op) }

// bitmapSpace is an address space with dirty bitmaps.
type bitmapSpace interface {
	request.SparseBackend
	request.BitmapBackend
}

// withBitmaps returns the backend of a volume in an address space that has dirty bitmaps.
func withBitmaps(space bitmapSpace, name string, layout func() volume.Layout) bitmapSpace {
	return bitmaps{NewVolumeBackend(space, name, layout), space}
}

type bitmaps struct {
	*volumeBackend
	space bitmapSpace
}

func (b bitmaps) Bitmaps() []string { return b.space.Bitmaps() }

func (b bitmaps) DirtyExtents(bitmap string, dst []request.Extent, off, end int64, limit int) ([]request.Extent, error) {
	return b.extents(dst, off, end, limit, func(dst []request.Extent, off, end int64, limit int) ([]request.Extent, error) {
		return b.space.DirtyExtents(bitmap, dst, off, end, limit)
	})
}
