// Package disk is the backing store of a resource, together with everything that has to stay in step with its content:
// checksums, freezes, change tracking, the fingerprint and the map of empty ranges. An engine changes the disk only
// through the Writer, so that none of them misses a write.
package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/internal/format/volume"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
)

// Disk is the backing store of a resource: a block device or a regular file, which no other process uses, and one more
// for each further volume. Its offsets are addresses of the resource. It is safe for concurrent use, but writes in
// flight must not overlap.
type Disk struct {
	first     *backing
	table     atomic.Pointer[table]
	budget    *pagecache.Budget // may be nil
	empty     atomic.Pointer[emptyTracker]
	sums      atomic.Pointer[checksums]
	badBlocks *badblocks.Record // may be nil

	refreshing atomic.Bool // TryRefresh has started a call
}

// Open opens path exclusively. It never creates a disk.
func Open(fsys vfs.FS, path string) (*Disk, error) { return OpenWithin(fsys, path, DefaultDeadline) }

// OpenWithin opens a disk like Open, with the given deadline for each call on it.
func OpenWithin(fsys vfs.FS, path string, deadline time.Duration) (*Disk, error) {
	b, err := openWithin(fsys, path, deadline)
	if err != nil {
		return nil, err
	}
	d := &Disk{first: b}
	d.table.Store(&table{disks: []*backing{b}})
	return d, nil
}

// Size is the length in bytes when it was last read. With further volumes it is the first address for which the disk of
// a volume is too small, or the end of the layout.
func (d *Disk) Size() int64 {
	size, _ := d.table.Load().backed()
	return size
}

// Path is the path of the first disk with symlinks resolved.
func (d *Disk) Path() string { return d.first.path }

// ReadAt fills p or fails.
func (d *Disk) ReadAt(p []byte, off int64) (int, error) {
	if d.touchesBadBlock(extent.Range{Off: off, Len: int64(len(p))}) {
		return d.read(p, off, (*backing).readSector)
	}
	return d.read(p, off, (*backing).ReadAt)
}

// readUnchecked fills p without a look at the checksums. It fails in recorded bad blocks. A range can be written or become
// bad meanwhile, so it looks for these twice.
func (d *Disk) readUnchecked(p []byte, off int64, readAt readFunc) (int, error) {
	span := extent.Range{Off: off, Len: int64(len(p))}
	if err := d.badBlocks.Check(span); err != nil {
		return 0, err
	}
	n, err := d.readVolumes(p, off, readAt)
	if err := d.badBlocks.Check(span); err != nil {
		return 0, err
	}
	return n, err
}

// readVolumes fills p with the results of readAt for each volume, and with zeroes for each hole.
func (d *Disk) readVolumes(p []byte, off int64, readAt readFunc) (n int, err error) {
	err = d.each(off, int64(len(p)), func(b *backing, pc volume.Piece) (err error) {
		part := p[n:][:pc.Len]
		got := len(part)
		switch {
		case pc.Hole:
			clear(part)
		case b == nil:
			return fmt.Errorf("read volume %s: it has no disk here: %w", pc.Volume, syscall.ENXIO)
		default:
			got, err = readAt(b, part, pc.Off)
		}
		n += got
		return err
	})
	return n, err
}

// tryReadUnchecked fills p if all of it is in the page cache. Otherwise it returns false without waiting for the disk.
func (d *Disk) tryReadUnchecked(p []byte, off int64) bool {
	span := extent.Range{Off: off, Len: int64(len(p))}
	if d.badBlocks.Check(span) != nil {
		return false
	}
	err := d.each(off, span.Len, func(b *backing, pc volume.Piece) error {
		if b == nil || !b.TryReadAt(p[pc.Addr-off:][:pc.Len], pc.Off) {
			return errEnough
		}
		return nil
	})
	return err == nil && d.badBlocks.Check(span) == nil
}

// WriteAt writes all of p or fails.
func (d *Disk) WriteAt(p []byte, off int64) (int, error) { return d.write(p, off, (*backing).WriteAt) }

// write writes p, and removes its range from the bad blocks.
func (d *Disk) write(p []byte, off int64, writeAt func(*backing, []byte, int64) (int, error)) (n int, err error) {
	err = d.replace(extent.Range{Off: off, Len: int64(len(p))}, p, func() (err error) {
		n, err = d.writeVolumes(p, off, writeAt)
		return err
	})
	return n, err
}

// writeVolumes passes the part of p for each volume to writeAt.
func (d *Disk) writeVolumes(p []byte, off int64, writeAt func(*backing, []byte, int64) (int, error)) (int, error) {
	done := len(p)
	err := d.eachDisk(off, int64(len(p)), func(b *backing, pc volume.Piece) error {
		n, err := writeAt(b, p[pc.Addr-off:][:pc.Len], pc.Off)
		if err != nil {
			done = int(pc.Addr-off) + n
		}
		return err
	})
	return done, err
}

// WritevAt writes the concatenation of bufs or fails.
func (d *Disk) WritevAt(bufs [][]byte, off int64) (int, error) {
	return d.WriteAt(bytes.Join(bufs, nil), off)
}

// Epoch is the number of failed flushes. Callers of FlushSince read it before their first write.
func (d *Disk) Epoch() uint64 { return d.first.failedFlushes.Load() }

// Flush makes completed writes durable. A caller that shares the disk with others must use FlushSince.
func (d *Disk) Flush() error { return d.FlushSince(d.Epoch()) }

// FlushSince makes all writes since epoch durable. The kernel reports a lost write to one fdatasync only, and drops the
// page. So FlushSince also fails if a flush by another caller has failed since epoch. After an error the caller must
// repeat all its writes since epoch.
func (d *Disk) FlushSince(epoch uint64) error {
	return d.badBlocks.Flush(func() error { return d.flushSince(epoch) })
}

func (d *Disk) flushSince(epoch uint64) error {
	if err := d.flushAll(); err != nil {
		return err
	}
	if n := d.Epoch() - epoch; n != 0 {
		return fmt.Errorf("flush disk %s: %d earlier flushes failed, data before them must be written again: %w", d.Path(), n, syscall.EIO)
	}
	return nil
}

// flushAll flushes the disks of all volumes at the same time.
func (d *Disk) flushAll() error {
	further := d.disks()[1:]
	if len(further) == 0 {
		return d.first.flush()
	}
	errs := make([]error, len(further))
	var wg sync.WaitGroup
	for i, b := range further {
		if d.acquire(b) {
			wg.Go(func() {
				defer d.release(b)
				errs[i] = b.flush()
			})
		}
	}
	err := d.first.flush()
	wg.Wait()
	return errors.Join(append(errs, err)...)
}

// StartWriteOut makes the kernel begin to write the dirty pages of a range. This keeps later flushes short, and makes
// nothing durable.
func (d *Disk) StartWriteOut(off, length int64) error {
	return d.eachDisk(off, length, func(b *backing, p volume.Piece) error { return b.fileRange(p.Off, p.Len, startWriteOut) })
}

// WaitWriteOut waits until the device has the dirty pages of a range. That does not make them durable. An error counts
// as a failed flush; see FlushSince.
func (d *Disk) WaitWriteOut(off, length int64) error {
	return d.eachDisk(off, length, func(b *backing, p volume.Piece) error { return b.fileRange(p.Off, p.Len, waitWriteOut) })
}

// CanTrim reports whether the first disk gives the space of a range back and reads zeroes there. Clients of other disks
// are not offered TRIM: it would cost as much as writing.
func (d *Disk) CanTrim() bool { return d.first.canTrim() }

// Discard makes the range read as zeros and gives its space back where the disk can; where it cannot, it overwrites
// what is not zero.
func (d *Disk) Discard(off, length int64) error {
	return d.zero(context.Background(), off, length, true, nil)
}

// WriteZeroes makes the range read as zeros and keeps its space allocated.
func (d *Disk) WriteZeroes(off, length int64) error {
	return d.zero(context.Background(), off, length, false, nil)
}

// zero zeroes a range of addresses on the disks that have it.
func (d *Disk) zero(ctx context.Context, off, length int64, hole bool, between func(at int64) error) error {
	return d.zeroIf(ctx, off, length, func(*backing) bool { return hole }, between)
}

// zeroIf zeroes a range of addresses, and asks for each disk whether the range may become a hole.
func (d *Disk) zeroIf(ctx context.Context, off, length int64, hole func(*backing) bool, between func(at int64) error) error {
	return d.zeroOnEachDisk(off, length, func(b *backing, p volume.Piece) error {
		if between == nil {
			return b.zero(ctx, p.Off, p.Len, hole(b), nil)
		}
		return b.zero(ctx, p.Off, p.Len, hole(b), func(at int64) error { return between(p.Addr + at - p.Off) })
	})
}

// free frees the space of a range of addresses on the disks that have it.
func (d *Disk) free(ctx context.Context, off, length int64) {
	_ = d.sums.Load().followUnknown(extent.Range{Off: off, Len: length}, func() error { // zero follows, and reports errors
		return d.eachDisk(off, length, func(b *backing, p volume.Piece) error {
			b.free(ctx, p.Off, p.Len)
			return nil
		})
	})
}

// Close closes the disks without a flush.
func (d *Disk) Close() error {
	var err error
	for _, b := range d.disks() {
		err = errors.Join(err, b.Close())
	}
	return err
}

// MaxRun is the length of the largest write to the disk, in bytes.
const MaxRun = 1 << 20

// Buffers holds buffers of type *[MaxRun]byte.
var Buffers = sync.Pool{New: func() any { return new([MaxRun]byte) }}
