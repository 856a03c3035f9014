package disk

import (
	"errors"
	"io/fs"
	"iter"
	"log/slog"
	"slices"
	"sync/atomic"

	"mars/internal/format/volume"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// emptyTracker keeps the map of empty ranges true for disks that show no holes. A range leaves the map durably before
// it is written. It enters the map after it was zeroed and the disk was flushed, unless it was written meanwhile.
//
// After an error the disk must not be written. A nil *emptyTracker knows nothing. It is safe for concurrent use.
type emptyTracker struct {
	dev   *Disk
	owner emptymap.Owner
	known *emptymap.Map
	log   *slog.Logger

	// inheritedEnd is the end of a dirty zone that an earlier marsd has left; nil: there is none. That marsd may have been
	// a release without the map.
	inheritedEnd atomic.Pointer[logfile.Position]

	mu        wait.Mutex
	ends      [2]logfile.Position // see emptymap.Label
	unflushed []emptymap.Change   // zeroed ranges, and the writes since the first of them
	flushing  int                 // so many of them were complete when the running flush began
	epoch     uint64              // of the disk, before all of them
	waiting   atomic.Bool         // unflushed can have entries
	closed    bool
}

// maxUnflushed bounds the memory of unflushed. Each flush of writeback empties it, and a memtable has fewer extents
// unless the index is half full.
const maxUnflushed = 1 << 20

// emptyTracker returns nil unless an engine tracks d, and one of its disks needs that.
func (d *Disk) emptyTracker() *emptyTracker {
	if !slices.ContainsFunc(d.disks(), (*backing).hidesHoles) {
		return nil
	}
	return d.empty.Load()
}

func noChanges(func(emptymap.Change) bool) {}

// update stores changes. mu is held.
func (t *emptyTracker) update(changes iter.Seq[emptymap.Change]) error {
	if t.closed {
		return fs.ErrClosed
	}
	return t.known.Update(t.label(), changes)
}

// advance stores that the log up to end is going to be written to ranges (offset and length in bytes). published is the
// present end of the dirty zone.
func (t *emptyTracker) advance(published, end logfile.Position, ranges iter.Seq2[int64, int64]) error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if end != t.ends[1] {
		t.ends = [2]logfile.Position{published, end}
	}
	return t.update(func(yield func(emptymap.Change) bool) {
		for off, length := range ranges {
			if !t.known.Stored() || !yield(emptymap.Change{Off: off, Len: length}) {
				return
			}
		}
	})
}

// move stores that the disk is going to be at another position.
func (t *emptyTracker) move(to logfile.Position) error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if end := t.inheritedEnd.Load(); end != nil && !extent.After(*end, to) {
		t.inheritedEnd.Store(nil)
	}
	if end := t.ends[1]; to.Log == end.Log && to.Offset <= end.Offset {
		return nil
	}
	t.ends = [2]logfile.Position{t.ends[1], to}
	return t.update(noChanges)
}

// forget removes ranges from the map.
func (t *emptyTracker) forget(ranges ...extent.Range) error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.update(t.changesFor(ranges))
}

// forgetUnlogged removes ranges from the map in emergency mode. The file does not count until the next cycle of
// writeback.
func (t *emptyTracker) forgetUnlogged(ranges ...extent.Range) error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dropUnflushed()
	return t.known.UpdateInMemory(t.changesFor(ranges))
}

// changesFor notes that ranges are written, and returns what that changes in the map. mu is held.
func (t *emptyTracker) changesFor(ranges extent.Ranges) iter.Seq[emptymap.Change] {
	var changes []emptymap.Change
	for _, r := range ranges {
		c := emptymap.Change{Off: r.Off, Len: r.Len}
		t.note(c)
		if t.known.MayBeEmpty(r.Off, r.Len) {
			changes = append(changes, c)
		}
	}
	return slices.Values(changes)
}

// writing is called before writeback writes a range. A resync may have zeroed it since advance.
func (t *emptyTracker) writing(off, length int64) {
	if t != nil && t.waiting.Load() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.note(emptymap.Change{Off: off, Len: length})
	}
}

// zeroed notes that a range reads as zeroes. epoch is that of the disk before it was zeroed. The overwrite filter
// excludes writes to it.
func (t *emptyTracker) zeroed(epoch uint64, off, length int64) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if epoch > t.epoch {
		t.dropUnflushed()
		t.epoch = epoch
	}
	_ = t.dev.eachDisk(off, length, func(b *backing, p volume.Piece) error { // the range has just been used
		if b.hidesHoles() && epoch == t.epoch {
			t.note(emptymap.Change{Off: p.Addr, Len: p.Len, Empty: true})
		}
		return nil
	})
}

// note appends to unflushed. mu is held.
func (t *emptyTracker) note(c emptymap.Change) {
	if len(t.unflushed) == maxUnflushed {
		t.log.Warn("too many writes follow a TRIM before the next flush, so the next fstrim can read its ranges again")
		t.dropUnflushed()
	}
	if c.Empty || len(t.unflushed) > 0 {
		t.unflushed = append(t.unflushed, c)
		t.waiting.Store(true)
	}
}

// dropUnflushed requires mu.
func (t *emptyTracker) dropUnflushed() {
	t.unflushed, t.flushing = nil, 0
	t.waiting.Store(false)
}

// hasUnflushed reports whether learn has anything to add.
func (t *emptyTracker) hasUnflushed() bool { return t != nil && t.waiting.Load() }

// learn calls flush, and adds the ranges that were zeroed before. It returns the error of flush. Turn is held, and all of
// the dirty zone is written.
func (t *emptyTracker) learn(flush func() error) error {
	if !t.hasUnflushed() {
		return flush()
	}
	t.mu.Lock()
	t.flushing = len(t.unflushed)
	t.mu.Unlock()
	err := flush()
	t.mu.Lock()
	defer t.mu.Unlock()
	flushed, later := t.unflushed[:t.flushing], t.unflushed[t.flushing:]
	t.dropUnflushed()
	if err != nil || t.dev.Epoch() != t.epoch {
		return err
	}
	for _, c := range later {
		t.note(c)
		if !c.Empty {
			flushed = append(flushed, c)
		}
	}
	_ = t.update(slices.Values(flushed)) // an error comes again before the next write
	return nil
}

// grown adds the new part of the device, which was zeroed and flushed with the disks of an earlier table. Nothing writes
// to it yet.
func (t *emptyTracker) grown(r extent.Range, zeroedWith *table) {
	if t == nil {
		return
	}
	var changes []emptymap.Change
	if r.Len > 0 && zeroedWith != nil {
		_ = t.dev.eachDisk(r.Off, r.Len, func(b *backing, p volume.Piece) error { // the disks hold the range
			if b.hidesHoles() && zeroedWith.has(b, p) {
				changes = append(changes, emptymap.Change{Off: p.Addr, Len: p.Len, Empty: true})
			}
			return nil
		})
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	_ = t.update(slices.Values(changes)) // also for the names of new disks; an error comes again before the next write
}

// extent is emptymap.Map.Extent for addresses on one disk.
func (t *emptyTracker) extent(b *backing, off, end int64) (length int64, empty bool) {
	if t == nil || b.truncated() != nil {
		return end - off, false
	}
	return t.known.Extent(off, end)
}

var errNotEmpty = errors.New("the disk has data in a range that was empty")

// checkRead calls read, which fills p from off on. It drops the map if that finds data in an empty range.
func (t *emptyTracker) checkRead(p []byte, off int64, read func() error) error {
	if t == nil {
		return read()
	}
	additions := t.known.Additions()
	for {
		if err := read(); err != nil || !t.contradicts(p, off) {
			return err
		}
		before := additions
		additions = t.known.Additions()
		if additions == before { // else the range may have been zeroed after the read
			break
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dropUnflushed()
	return t.known.Drop(errNotEmpty)
}

// contradicts reports whether p, the content at off, has data in an empty range.
func (t *emptyTracker) contradicts(p []byte, off int64) bool {
	for len(p) > 0 {
		n, empty := t.known.Extent(off, off+int64(len(p)))
		if empty && !extent.AllZero(p[:n]) {
			return true
		}
		p, off = p[n:], off+n
	}
	return false
}
