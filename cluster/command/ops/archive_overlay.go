package ops

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"mars/device/nbd"
	"mars/internal/format/volume"
)

// overlay is the address space of a recovery point, with writes on top of it.
type overlay struct {
	read    func(p []byte, addr int64) error // the recovery point
	report  func(error)
	failure atomic.Pointer[error] // the first one of read

	mu      sync.RWMutex
	file    *os.File
	written map[int64]uint64 // a bit for each sector that the file has, by groups of 64
}

const sectorSize = 512

func (o *overlay) has(addr int64) bool {
	return o.written[addr/sectorSize/64]>>(addr/sectorSize%64)&1 != 0
}

// readAt fills p. mu is held.
func (o *overlay) readAt(p []byte, addr int64) (err error) {
	for len(p) > 0 && err == nil {
		n, written := sectorSize-addr%sectorSize, o.has(addr)
		for n < int64(len(p)) && o.has(addr+n) == written {
			n += sectorSize
		}
		n = min(n, int64(len(p)))
		if written {
			_, err = o.file.ReadAt(p[:n], addr)
		} else if err = o.read(p[:n], addr); err != nil {
			if o.failure.CompareAndSwap(nil, new(err)) {
				o.report(err)
			}
			err = fmt.Errorf("%w: %v", syscall.EIO, err)
		}
		p, addr = p[n:], addr+n
	}
	return err
}

// writeAt writes p. mu is held for writing.
func (o *overlay) writeAt(p []byte, addr int64) error {
	if before := addr % sectorSize; before != 0 || len(p)%sectorSize != 0 {
		whole := make([]byte, (before+int64(len(p))+sectorSize-1)/sectorSize*sectorSize)
		if err := o.readAt(whole, addr-before); err != nil {
			return err
		}
		copy(whole[before:], p)
		p, addr = whole, addr-before
	}
	if _, err := o.file.WriteAt(p, addr); err != nil {
		return err
	}
	for sector := addr / sectorSize; sector < (addr+int64(len(p)))/sectorSize; sector++ {
		o.written[sector/64] |= 1 << (sector % 64)
	}
	return nil
}

// backend is one volume of an overlay as an nbd.Backend. Its writes are never durable.
type backend struct {
	*overlay
	layout volume.Layout
	volume volume.Volume
}

func (b *backend) Size() int64                           { return b.volume.Size }
func (b *backend) TryReadAt([]byte, int64) (bool, error) { return false, nil }
func (b *backend) Sync(done func(error))                 { done(nil) }
func (b *backend) SyncNow() (bool, error)                { return true, nil }

// each calls f for the parts of p, which lies at an offset of the volume, with their addresses.
func (b *backend) each(p []byte, off int64, f func([]byte, int64) error) error {
	for piece := range b.layout.PiecesOf(b.volume.Name, off, int64(len(p))) {
		if err := f(p[piece.Off-off:][:piece.Len], piece.Addr); err != nil {
			return err
		}
	}
	return nil
}

func (b *backend) ReadAt(p []byte, off int64) error {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.each(p, off, b.readAt)
}

func (b *backend) Submit(ops []nbd.Op) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, op := range ops {
		data := op.Data
		if op.Kind != nbd.OpWrite {
			data = make([]byte, min(op.Len, 1<<20))
		}
		for done := int64(0); done < op.Len; done += int64(len(data)) {
			if err := b.each(data[:min(int64(len(data)), op.Len-done)], op.Off+done, b.writeAt); err != nil {
				return err
			}
		}
	}
	return nil
}
