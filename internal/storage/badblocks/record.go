package badblocks

import (
	"errors"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// State has the bad blocks of a disk. Its lists never change.
type State struct {
	// Missing has the ranges in which the disk returns something else than the content of the device.
	Missing extent.Ranges `json:"missing,omitempty"`
	// Unreadable has the ranges in which the disk itself fails. Reads may try them, because the error can pass.
	Unreadable extent.Ranges `json:"unreadable,omitempty"`
}

// All returns the ranges of both kinds.
func (s State) All() extent.Ranges { return s.Missing.Union(s.Unreadable) }

// Covers reports whether all of some ranges is lost.
func (s State) Covers(ranges extent.Ranges) bool {
	return len(ranges.Subtract(s.Missing).Subtract(s.Unreadable)) == 0
}

func (s State) isEmpty() bool { return len(s.Missing) == 0 && len(s.Unreadable) == 0 }

func (s State) union(other State) State {
	return State{s.Missing.Union(other.Missing), s.Unreadable.Union(other.Unreadable)}
}

func (s State) intersect(other State) State {
	return State{s.Missing.Intersect(other.Missing), s.Unreadable.Intersect(other.Unreadable)}
}

// Config says where a Record is stored.
type Config struct {
	FS   vfs.FS
	Path string

	// Changed is called after the State has changed. It must not block.
	Changed func()
}

// Record keeps the State of one disk. It is safe for concurrent use. A nil Record has no ranges, and takes none.
type Record struct {
	cfg Config

	changing sync.Mutex // held to replace present
	present  atomic.Pointer[State]

	storing wait.Mutex // held to write the file, and to replace stored
	// stored is what the file has. Its missing ranges include the present ones, and those that wait for a flush.
	stored atomic.Pointer[document]
}

// ReadFunc fills p with what a disk has at off, whether that is lost or not.
type ReadFunc func(p []byte, off int64) error

// Open reads the Record of a disk. It drops the sectors that another program has written meanwhile.
func Open(cfg Config, read ReadFunc) (*Record, error) {
	doc, err := load(cfg)
	if err != nil {
		return nil, err
	}
	r := &Record{cfg: cfg}
	r.stored.Store(&doc)
	r.present.Store(&doc.State)
	for _, off := range slices.Sorted(maps.Keys(doc.Sums)) {
		sum, readable := sumOfSector(read, off)
		if readable && sum != doc.Sums[off] {
			r.Written(extent.Range{Off: off, Len: Sector})
		}
	}
	return r, nil
}

func sumOfSector(read ReadFunc, off int64) (sum uint32, readable bool) {
	content := make([]byte, Sector)
	err := read(content, off)
	return crc32.Checksum(content, castagnoli), err == nil
}

// State returns the present ranges. It does not block.
func (r *Record) State() State {
	if r == nil {
		return State{}
	}
	return *r.present.Load()
}

func (r *Record) change(f func(State) State) {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.present.Store(new(f(r.State())))
	r.cfg.Changed()
}

// Check returns an *Error if a part of a range is missing.
func (r *Record) Check(span extent.Range) error {
	missing := r.State().Missing
	if len(missing) == 0 || span.Len == 0 || !missing.Overlaps(span) {
		return nil
	}
	return &Error{extent.Ranges{span}.Intersect(missing)}
}

// AddMissing durably records missing ranges. read returns what the disk has there from now on.
func (r *Record) AddMissing(ranges extent.Ranges, read ReadFunc) error {
	if len(ranges) == 0 {
		return nil
	}
	if r == nil {
		return errors.New("the disk has no list of lost sectors")
	}
	sums := sumsOfSectors(ranges, read)
	added := State{Missing: ranges}
	r.storing.Lock()
	defer r.storing.Unlock()
	doc := r.stored.Load().withoutSums(ranges)
	doc.State = doc.union(added)
	maps.Copy(doc.Sums, sums)
	if doc.Missing.Bytes() > MaxBytes {
		return ErrTooMuch
	}
	if err := r.store(doc); err != nil {
		return err
	}
	r.change(added.union)
	return nil
}

// sumsOfSectors returns the checksums of the whole sectors in ranges that can be read.
func sumsOfSectors(ranges extent.Ranges, read ReadFunc) map[int64]uint32 {
	sums := make(map[int64]uint32)
	for _, r := range ranges {
		for sector := range Aligned(r, Sector) {
			if sector.Len < Sector {
				continue
			}
			if sum, readable := sumOfSector(read, sector.Off); readable {
				sums[sector.Off] = sum
			}
		}
	}
	return sums
}

// AddUnreadable records ranges that the disk cannot read. It cannot fail, because the next read finds them again.
func (r *Record) AddUnreadable(ranges extent.Ranges) {
	known := r.State()
	added := State{Unreadable: ranges.Subtract(known.All())}
	fits := known.Unreadable.Bytes()+added.Unreadable.Bytes() <= MaxBytes
	if r == nil || added.isEmpty() || !fits {
		return
	}
	r.storing.Lock()
	defer r.storing.Unlock()
	doc := *r.stored.Load()
	doc.State = doc.union(added)
	_ = r.store(doc)
	r.change(added.union)
}

// FoundReadable notes that the disk can read ranges again. Missing ranges stay.
func (r *Record) FoundReadable(ranges extent.Ranges) {
	if len(r.State().Unreadable.Intersect(ranges)) > 0 {
		r.change(func(s State) State { return State{s.Missing, s.Unreadable.Subtract(ranges)} })
	}
}

// BeforeWrite is called before a range is written or zeroed. If that changes only a part of a missing sector, the next
// Open must not take the whole sector for written.
func (r *Record) BeforeWrite(span extent.Range) error {
	if r.Check(span) == nil {
		return nil
	}
	var cut extent.Ranges
	for _, border := range []int64{span.Off, span.End()} {
		if border%Sector != 0 {
			cut.Add(extent.Range{Off: border, Len: 1})
		}
	}
	if cut == nil {
		return nil
	}
	r.storing.Lock()
	defer r.storing.Unlock()
	return r.store(r.stored.Load().withoutSums(cut))
}

// Written clears the bad blocks in a range, after the disk has got new content there. The next Flush stores that.
func (r *Record) Written(span extent.Range) {
	known := r.State()
	if !known.Missing.Overlaps(span) && !known.Unreadable.Overlaps(span) {
		return
	}
	written := extent.Ranges{span}
	r.change(func(s State) State { return State{s.Missing.Subtract(written), s.Unreadable.Subtract(written)} })
}

// Flush calls flushDisk, and then removes from the file the ranges that were written before.
func (r *Record) Flush(flushDisk func() error) error {
	before := r.State()
	if err := flushDisk(); err != nil {
		return err
	}
	if r == nil || r.stored.Load().isEmpty() {
		return nil
	}
	r.storing.Lock()
	defer r.storing.Unlock()
	old := r.stored.Load()
	remaining := old.intersect(before.union(r.State()))
	filled := old.Missing.Subtract(remaining.Missing)
	if filled == nil && slices.Equal(old.Unreadable, remaining.Unreadable) {
		return nil
	}
	doc := old.withoutSums(filled)
	doc.State = remaining
	err := r.store(doc)
	if filled == nil {
		return nil // an outdated unreadable range stops no read
	}
	return err
}

// store replaces the content of the file durably. storing is held.
func (r *Record) store(doc document) error {
	if err := doc.save(r.cfg); err != nil {
		return err
	}
	r.stored.Store(&doc)
	return nil
}
