package device

import (
	"mars/device/internal/request"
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
		p, state := e.firstExtent(off, end)
		x := request.Extent{Len: p.Len, State: state}
		if p.Log == nil && e.doubts(&p) {
			x.State = 0 // a hole can be the damage
		}
		off += x.Len
		dst = append(dst, x)
	}
	return dst, nil
}

// firstExtent returns the first part of a range that has one state. The lost part of a truncated disk looks empty, too.
// It counts as data, so that a read reports the error.
func (e *Engine) firstExtent(off, end int64) (p extent.Piece, state request.State) {
	p = e.idx.First(off, end)
	switch {
	case p.Log == nil:
		p.Len, state = e.disk.State(off, p.End())
		if state != 0 && e.mayBeTruncated(p.End()) {
			state = 0
		}
	case p.Kind == extent.Discard:
		state = request.StateHole | request.StateZero
	case p.Kind == extent.Zero:
		state = request.StateZero
	}
	return p, state
}

// mayBeTruncated reads the size of the disk again, and reports whether a part before end is lost, or could be.
func (e *Engine) mayBeTruncated(end int64) bool {
	return e.disk.Refresh() != nil || end > e.disk.TruncatedFrom()
}

// HidesHoles returns whether the disk at off shows no holes, and how many bytes up to end are on it. There, Extents and
// snapshots report the zeroes that the engine remembers, and only a read finds the writes of another program.
func (e *Engine) HidesHoles(off, end int64) (length int64, hides bool) {
	return e.disk.HidesHoles(off, end)
}

// intactExtent returns the first extent of a range for another member.
func (e *Engine) intactExtent(off, end int64) (length int64, zero bool) {
	p, state := e.firstExtent(off, end)
	return p.Len, state&request.StateZero != 0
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
			e.disk.Prefetch(p.Off, p.Len)
		}
		off = p.End()
	}
	return nil
}
