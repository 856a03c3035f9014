package device

import (
	"mars/device/internal/disk"
	"mars/device/internal/request"
	"mars/device/internal/syncer"
	"mars/internal/storage/extent"
)

// Extents reports which parts of [off, end) have data, which read as zeroes, and which of those take no space. The
// index answers for logged ranges, the disk for the rest. Extents appends at least one and at most limit extents to
// dst.
//
// It asks the index before the disk. In between, writeback may write newer data to the disk; then the answer is that of
// a later point during the call.
func (e *Engine) Extents(dst []request.Extent, off, end int64, limit int) ([]request.Extent, error) {
	if err := e.checkRange(off, end-off); err != nil {
		return dst, err
	}
	max := len(dst) + limit
	for off < end && len(dst) < max {
		p := e.idx.First(off, end)
		x := request.Extent{Len: p.Len}
		switch {
		case p.Log == nil:
			x.Len, x.State = disk.State(e.disk, off, p.End())
			p.Len = x.Len
			if p.End() > disk.TruncatedFrom(e.disk) || e.doubts(&p) {
				x.State = 0 // a hole can be the damage
			}
		case p.Kind == extent.Discard:
			x.State = request.StateHole | request.StateZero
		case p.Kind == extent.Zero:
			x.State = request.StateZero
		}
		off += x.Len
		dst = append(dst, x)
	}
	return dst, nil
}

// HidesHoles returns whether the disk at off shows no holes, and how many bytes up to end are on it. There, Extents and
// snapshots report the zeroes that the engine remembers, and only a read finds the writes of another program.
func HidesHoles(e *Engine, off, end int64) (length int64, hides bool) {
	return disk.HidesHoles(e.disk, off, end)
}

// intactExtent returns the first extent of a range for another member; see syncer.FirstExtent. The lost part of a
// truncated disk looks empty, too. It counts as data, so that a read reports the error.
func (e *Engine) intactExtent(off, end int64) (length int64, zero bool) {
	length, zero = syncer.FirstExtent(e.idx, e.disk, disk.State, off, end)
	return length, zero && disk.Refresh(e.disk) == nil && e.checkLost(off, length) == nil
}

// FastZeroes reports whether WRITE_ZEROES is one record, whatever its length. In emergency mode its duration depends on
// the disk.
func (e *Engine) FastZeroes() bool { return !e.cfg.ZeroesAsWrites && !e.bypass.On() }

// CanTrim reports whether to offer TRIM to clients: only if the disk gives space back.
func (e *Engine) CanTrim() bool { return e.disk.CanTrim() }

// maxPrefetch bounds what one Prefetch reads, in bytes: the range of a client may be larger than the memory.
const maxPrefetch = 64 << 20

// Prefetch makes the kernel begin to read a range of the disk. Logged data is usually in the page cache already,
// because it has just been written.
func (e *Engine) Prefetch(off, length int64) error {
	if err := e.checkRange(off, length); err != nil {
		return err
	}
	for end := off + min(length, maxPrefetch); off < end; {
		p := e.idx.First(off, end)
		if p.Log == nil {
			disk.Prefetch(e.disk, p.Off, p.Len)
		}
		off = p.End()
	}
	return nil
}
