package disk

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"mars/internal/format/volume"
)

// table maps the addresses of a Disk to the disks of its volumes. It does not change.
type table struct {
	layout volume.Layout // nil: one volume, which can grow up to the end of its disk. It can be longer than the device
	disks  []*backing    // that of the first volume first; a volume can have none
}

// find returns the disk of a volume; nil if it has none.
func (t *table) find(name string) *backing {
	for _, b := range t.disks {
		if b.volume == name {
			return b
		}
	}
	return nil
}

// has reports whether the table maps the addresses of a piece to the same place on b.
func (t *table) has(b *backing, p volume.Piece) bool {
	if t.layout == nil {
		return b == t.disks[0] && p.Addr == p.Off
	}
	return t.find(p.Volume) == b && slices.Contains(slices.Collect(t.layout.Pieces(p.Addr, p.Len)), p)
}

// sizeOf returns how many bytes of a disk lie before an address.
func (t *table) sizeOf(b *backing, addr int64) int64 {
	if t.layout == nil {
		return addr
	}
	return t.layout.Cut(addr).SizeOf(b.volume)
}

// backed returns the first address for which a disk is too small, and that disk; else the end of the layout and nil.
func (t *table) backed() (size int64, small *backing) {
	if t.layout == nil {
		return t.disks[0].Size(), t.disks[0]
	}
	for p := range t.layout.Pieces(0, t.layout.Size()) {
		if b := t.find(p.Volume); !p.Hole && b != nil && b.Size() < p.Off+p.Len {
			return p.Addr + max(0, b.Size()-p.Off), b
		}
	}
	return t.layout.Size(), nil
}

// check fails if the disks do not hold a device of size bytes.
func (t *table) check(size int64) error {
	switch have, small := t.backed(); {
	case have >= size:
		return nil
	case small == nil:
		return fmt.Errorf("the volumes end at %d: %w", have, ErrTooSmall)
	default:
		return small.errorf("disk %s has %d bytes: %w; grow it first", small.path, small.Size(), ErrTooSmall)
	}
}

// CheckHolds reads the sizes again, and fails if the disks do not hold a device of size bytes.
func (d *Disk) CheckHolds(size int64) error {
	if err := d.Refresh(); err != nil {
		return err
	}
	return d.table.Load().check(size)
}

// Map gives d another layout, of which the disks must hold size bytes. added has the disks of volumes that have none
// yet; d owns them unless Map fails. closeUnused closes the disks of removed volumes, once their I/O has ended. Calls of
// Map must not be concurrent.
func (d *Disk) Map(l volume.Layout, size int64, added map[string]*Disk) (closeUnused func() error, err error) {
	old, next := d.table.Load(), &table{disks: []*backing{d.first}}
	if !l.IsPlain() {
		next.layout = l
	}
	for _, v := range l.Volumes()[1:] {
		switch given, had := added[v.Name], old.find(v.Name); {
		case given != nil:
			given.first.volume, given.first.failedFlushes = v.Name, d.first.failedFlushes
			given.first.owner.Store(d.first.owner.Load())
			next.disks = append(next.disks, given.first)
		case had != nil && sameStart(old.layout, v):
			next.disks = append(next.disks, had)
		}
	}
	if err := next.check(size); err != nil {
		return nil, err
	}
	for _, b := range next.disks {
		if d.budget != nil && !slices.Contains(old.disks, b) {
			b.limitCache(d.budget)
		}
	}
	d.table.Store(next)
	return func() (err error) {
		for _, b := range old.disks {
			if !slices.Contains(next.disks, b) {
				err = errors.Join(err, b.closeAfter(b.inUse.Lock)) // locked for good: acquire fails from now on
			}
		}
		return err
	}, nil
}

// sameStart reports whether l has the volume v, and not an earlier one of its name.
func sameStart(l volume.Layout, v volume.Volume) bool {
	was, _ := l.Find(v.Name)
	return was.Start == v.Start
}

// Layout returns the first size bytes of the layout of d.
func (d *Disk) Layout(size int64) volume.Layout {
	if l := d.table.Load().layout; l != nil {
		return l.Cut(size)
	}
	return volume.Plain(size)
}

// Sizes returns the sizes of the disks in bytes when they were last read, by volume.
func (d *Disk) Sizes() map[string]int64 {
	sizes := make(map[string]int64)
	for _, b := range d.disks() {
		sizes[b.volume] = b.Size()
	}
	return sizes
}

// FirstSize is the size of the first disk in bytes when it was last read.
func (d *Disk) FirstSize() int64 { return d.first.Size() }

// CanTrimVolume reports whether the disk of a volume gives the space of a range back and reads zeroes there.
func (d *Disk) CanTrimVolume(name string) bool {
	b := d.table.Load().find(name)
	return b != nil && b.canTrim()
}

func (d *Disk) disks() []*backing { return d.table.Load().disks }

// setDeviceSize tells each disk how much of it a device of size bytes uses.
func (d *Disk) setDeviceSize(size int64) {
	t := d.table.Load()
	for _, b := range t.disks {
		b.deviceSize.Store(t.sizeOf(b, size))
	}
}

// acquire keeps a disk open until release. It returns false if its volume was removed.
func (d *Disk) acquire(b *backing) bool { return b == d.first || b.inUse.TryRLock() }

func (d *Disk) release(b *backing) {
	if b != d.first {
		b.inUse.RUnlock()
	}
}

// errEnough stops the loop of the method each.
var errEnough = errors.New("no further piece is needed")

// each calls f for the pieces of a range, until that fails. The disk is nil in a hole, and in a volume that has none.
func (d *Disk) each(addr, length int64, f func(*backing, volume.Piece) error) error {
	t := d.table.Load()
	if t.layout == nil {
		return f(d.first, volume.Piece{Addr: addr, Off: addr, Len: length})
	}
	if end := t.layout.Size(); addr < 0 || length > end-addr {
		return fmt.Errorf("range %d+%d of the volumes is beyond their end at %d: %w", addr, length, end, syscall.ENOSPC)
	}
	for p := range t.layout.Pieces(addr, length) {
		var b *backing
		if !p.Hole {
			b = t.find(p.Volume)
		}
		if b != nil && !d.acquire(b) {
			b, p.Hole = nil, true
		}
		err := f(b, p)
		if b != nil {
			d.release(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachDisk calls f for the pieces of a range that have a disk. So writes to the other pieces are dropped.
func (d *Disk) eachDisk(addr, length int64, f func(*backing, volume.Piece) error) error {
	return d.each(addr, length, func(b *backing, p volume.Piece) error {
		if b == nil {
			return nil
		}
		return f(b, p)
	})
}
