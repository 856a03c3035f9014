package disk

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"iter"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// ErrChangesUnknown: the changes of a device since some log position are not known. A log is gone, or the device was
// written in emergency mode, and the ChangeTracker does not cover that. The whole device has to be compared.
var ErrChangesUnknown = errors.New("not known what has changed")

// ChangeTracker tracks changed blocks, so that an incremental resync works even where logs are gone, and across gaps
// (emergency mode). For each region of a device it records in which log and in which gap the region was last written.
// It may name too many regions, never too few. A region is marked durably before a record of a log is written there;
// later records of the same log need no further update. Writes of emergency mode are marked when that mode ends. Before
// emergency mode begins, the file notes that this gap is not marked yet. From then on, and while a member is far
// behind, a dirty bitmap in a second file has each write more exactly, also after a crash (changetracker_bitmap.go).
//
// If the file cannot be written, the tracker removes it, and then knows nothing. Only if the removal fails, too, does
// it return an error, and the disk must not be written. A nil *ChangeTracker knows nothing. All methods are safe for
// concurrent use.
//
// The file consists of sectors of 512 bytes, because a power cut tears none of these: first a changeTableHeader as
// JSON, then the entries, little endian. Each sector ends with its number and a CRC-32C. The whole file is written at
// the beginning, so that marking needs no space: emergency mode begins when no space is left.
type ChangeTracker struct {
	fs   vfs.FS
	path string

	mu            wait.Mutex   // also held while the file is written
	table         *changeTable // content of the file
	invalidReason error        // why nothing is known; nil: table is valid
	mustDelete    bool         // nothing is known, and the file still exists
	preexisting   bool         // the file was made by an earlier engine
	initialGap    int          // UnmarkedGap when the file was opened

	durable atomic.Pointer[changeTableHeader] // as it was last written; nil: nothing is known

	bitmap       bitmapFile
	sectors      *blockquery.SectorSet // the writes of bitmap; nil: not known
	bitmapsBegun int                   // how often bitmap was started empty
	minGranule   int64                 // smallest granule of bitmap, in bytes
	bitmapErr    atomic.Pointer[error] // of bitmap, until it is reported
}

// changeTable is the content of the file.
type changeTable struct {
	changeTableHeader
	entries []dirtyEntry // of each region
}

type changeTableHeader struct {
	Version     int       `json:"version"`
	Size        int64     `json:"size"`   // of the device, in bytes
	Region      int64     `json:"region"` // bytes
	Logs        [2]string `json:"logs"`   // the disk is in the second one, or still in the first
	From        int       `json:"from"`   // number of the first log whose writes are all marked
	UnmarkedGap int       `json:"around"` // number of the log after the last gap that is not marked; 0: all are
	Why         string    `json:"why"`    // why nothing is known about older logs

	BitmapLogs int `json:"fine,omitempty"` // number of the first log that the bitmap has; 0: it is not in use
	BitmapGaps int `json:"gaps,omitempty"` // it has the gap before the log of this number, and all later ones

	SectorsSaved bool `json:"saved,omitempty"` // see changetracker_sectors.go
}

// dirtyEntry has two log numbers of a region: that of the last log with a record for it, and that of the log after the last
// gap in which it was written. 0: none.
type dirtyEntry [2]uint32

// WriteKind tells how a range was written. It is an index into a dirtyEntry.
type WriteKind int

// The kinds of writes.
const (
	InLog WriteKind = iota // written by a record
	InGap                  // written in emergency mode
)

const (
	writtenVersion = 1

	maxWhy = 160 // bytes of a reason, so that the header fits into a sector

	sectorSize    = 512
	sectorBody    = sectorSize - 8 // the rest is the number of the sector and its checksum
	sectorEntries = sectorBody / 8 // entries in a sector
)

// ReadChangeTracker reads the file of a device of size bytes that is not attached. Its position is in log at. If the
// file cannot be used, nothing is known.
func ReadChangeTracker(fsys vfs.FS, path string, size int64, at logfile.Name) *ChangeTracker {
	w := &ChangeTracker{fs: fsys, path: path, bitmap: bitmapFile{fs: fsys, path: path + bitmapSuffix}}
	t, err := readWritten(fsys, path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		w.invalidReason = errors.New("there is no record of older writes")
	case err != nil:
		w.invalidReason = fmt.Errorf("the change tracking file cannot be used: %w", err)
	case t.Size > size:
		w.invalidReason = fmt.Errorf("the size of the device was %d", t.Size)
	case !slices.Contains(t.Logs[:], at.String()):
		w.invalidReason = fmt.Errorf("the disk was moved to %v without replay", at)
	default:
		w.table = t
		w.loadSectors()
	}
	return w
}

// OpenChangeTracker opens the file of the tracker for an engine whose dirty zone ends at end. If the file cannot be
// used, or distrust gives a reason not to use it, a new file records all writes from now on. region is the smallest
// size of a region in bytes; 0 is the default, 4 MiB.
func OpenChangeTracker(fsys vfs.FS, path string, size, region int64, end logfile.Position, distrust error) *ChangeTracker {
	w := ReadChangeTracker(fsys, path, size, end.Log)
	region = cmp.Or(region, extent.MinRegionGranule)
	w.minGranule = max(1, region/(extent.MinRegionGranule/extent.MinFineGranule))
	if distrust != nil {
		w.invalidReason = distrust
	}
	if w.invalidReason == nil {
		w.preexisting, w.initialGap = true, w.table.UnmarkedGap
		// After a kill of marsd or a failed sync, entries may be in the page cache only.
		_ = w.write(0, w.table.allSectors()) // on failure the file is removed before the disk is written
		w.resize(size)
		return w
	}
	w.mustDelete = true
	w.sectors = nil
	if w.remove() != nil { // first, because a power cut must not leave parts of both files
		return w
	}
	region = extent.RegionGranule(size, region)
	t := &changeTable{entries: make([]dirtyEntry, (size+region-1)/region), changeTableHeader: changeTableHeader{
		Version: writtenVersion, Size: size, Region: region, Logs: [2]string{end.Log.String(), end.Log.String()}, From: end.Log.Seq,
	}}
	t.Why = w.invalidReason.Error()
	t.Why = strings.ToValidUTF8(t.Why[:min(len(t.Why), maxWhy)], "")
	if end.Offset > 0 {
		t.From++
	} else {
		t.UnmarkedGap, w.initialGap = end.Log.Seq, end.Log.Seq // emergency mode may have ended directly before this log
	}
	w.table, w.invalidReason = t, nil
	if dir := filepath.Dir(path); fsys.Mkdir(dir, 0o700) == nil { // an error shows when the file is written
		_ = fsys.SyncDir(filepath.Dir(dir)) // if a power cut loses the directory, nothing is known
	}
	_ = w.write(os.O_CREATE, t.allSectors())
	w.resize(size)
	return w
}

// resize prepares both files for a device of size bytes, and keeps their content. It invalidates a file that it cannot
// write before the disk is written.
func (w *ChangeTracker) resize(size int64) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.invalidReason != nil {
		return
	}
	if err := w.growTable(size); err != nil {
		w.invalidate(fmt.Errorf("the change tracking file could not be written: %w", err))
		_ = w.remove()
		return
	}
	_ = w.openBitmap()
}

// growTable replaces the table and its file if the device is larger. mu is held.
func (w *ChangeTracker) growTable(size int64) error {
	t, old := w.table, *w.table
	if size <= t.Size {
		// The file is new, or a killed marsd may have left its name unsynced.
		return w.fs.SyncDir(filepath.Dir(w.path))
	}
	t.Size, t.Region = size, extent.RegionGranule(size, t.Region)
	t.entries = make([]dirtyEntry, (size+t.Region-1)/t.Region)
	for r, m := range old.entries {
		k := &t.entries[int64(r)*old.Region/t.Region]
		*k = dirtyEntry{max(k[InLog], m[InLog]), max(k[InGap], m[InGap])}
	}
	var file []byte
	for _, n := range t.allSectors() {
		b, err := t.sector(n)
		if err != nil {
			return err
		}
		file = append(file, b...)
	}
	return vfs.WriteFile(w.fs, w.path, file, true)
}

// mark stores durably that ranges of the device (offset and length in bytes, in order) are going to be written from log
// seq (InLog), or were written in the gap before it (InGap).
func (w *ChangeTracker) mark(kind WriteKind, seq int, ranges iter.Seq2[int64, int64]) error {
	if kind == InLog {
		if err := w.markBitmap(InLog, ranges); err != nil {
			return err
		}
	}
	return w.update(func(t *changeTable) (sectors []int) {
		for off, length := range ranges {
			for r := off / t.Region; r*t.Region < off+length; r++ {
				if t.entries[r][kind] >= uint32(seq) {
					continue
				}
				t.entries[r][kind] = uint32(seq)
				if n := 1 + int(r)/sectorEntries; len(sectors) == 0 || sectors[len(sectors)-1] != n {
					sectors = append(sectors, n)
				}
			}
		}
		return sectors
	})
}

// setLog stores durably that the position moves to log to, and that the disk has all of log from.
func (w *ChangeTracker) setLog(from, to logfile.Name) error {
	return w.update(func(t *changeTable) []int {
		t.Logs = [2]string{from.String(), to.String()}
		return []int{0}
	})
}

// beginLogGap stores durably that emergency mode begins. Until endLogGap, only the bitmap has the writes in
// the gap before log seq.
func (w *ChangeTracker) beginLogGap(seq int) error {
	return w.update(func(t *changeTable) []int {
		w.beginBitmap(seq)
		t.UnmarkedGap = seq
		return []int{0}
	})
}

// endLogGap marks what was written in that gap. ranges has at least these writes.
func (w *ChangeTracker) endLogGap(seq int, ranges iter.Seq2[int64, int64]) error {
	if err := w.updateBitmap(func() error { return w.bitmap.dropAhead() }); err != nil {
		return err
	}
	if err := w.mark(InGap, seq, ranges); err != nil {
		return err
	}
	return w.update(func(t *changeTable) []int { // after the entries: a power cut must not keep this sector without them
		t.UnmarkedGap = w.initialGap
		return []int{0}
	})
}

// invalidateForFullSync is called before a resync writes to the disk. It drops entries that are older than the engine.
func (w *ChangeTracker) invalidateForFullSync() error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.preexisting {
		w.invalidate(errors.New("the disk was copied from another member"))
	}
	return w.remove()
}

// update calls f to change the table, and writes the sectors that f returns.
func (w *ChangeTracker) update(f func(*changeTable) (sectors []int)) error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.invalidReason != nil {
		return w.remove()
	}
	return w.write(0, f(w.table))
}

// invalidate drops the table. mu is held.
func (w *ChangeTracker) invalidate(why error) {
	if w.invalidReason == nil {
		w.invalidReason = why
		w.mustDelete = true
		w.table = nil
		w.sectors = nil
		w.durable.Store(nil)
	}
}

// remove deletes the file of a dropped table durably. mu is held.
func (w *ChangeTracker) remove() error {
	if !w.mustDelete {
		return nil
	}
	if err := vfs.RemoveDurably(w.fs, w.path); err != nil {
		return fmt.Errorf("the change tracking file can neither be written nor removed: %w", err)
	}
	w.mustDelete = false
	return nil
}

// AddSince marks in m everything that w knows as written in log seq (InLog), or in the gap before it (InGap), or
// later. ErrChangesUnknown: that is not known.
func (w *ChangeTracker) AddSince(kind WriteKind, seq int, m *DirtyBitmap) error {
	if w == nil {
		return fmt.Errorf("%w: there is no record of older writes", ErrChangesUnknown)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.table
	switch {
	case w.invalidReason != nil:
		return fmt.Errorf("%w: %v", ErrChangesUnknown, w.invalidReason)
	case seq < t.From:
		return fmt.Errorf("%w: before log %d nothing is known (%s)", ErrChangesUnknown, t.From, t.Why)
	}
	bitmap := w.loadBitmap(kind, seq)
	unmarked := kind == InGap && seq <= t.UnmarkedGap
	switch {
	case unmarked && bitmap == nil:
		return fmt.Errorf("%w: emergency mode before log %d has not ended, or marsd was killed in it, and %s lacks its writes",
			ErrChangesUnknown, t.UnmarkedGap, filepath.Base(w.bitmap.path))
	case unmarked:
		m.addAll(bitmap)
		return nil
	}
	var regions extent.Ranges
	for r, k := range t.entries {
		if k[kind] >= uint32(seq) {
			regions.Add(extent.Range{Off: int64(r) * t.Region, Len: t.Region})
		}
	}
	m.addWithin(bitmap, regions)
	return nil
}

// UnwrittenFrom returns the number of a log from which on writeback has written nothing to a range; math.MaxInt if the
// entries do not tell.
func (w *Writer) UnwrittenFrom(r extent.Range) int {
	regions := w.cfg.Regions
	if regions == nil {
		return math.MaxInt
	}
	regions.mu.Lock()
	defer regions.mu.Unlock()
	t := regions.table
	if regions.invalidReason != nil || r.End() > t.Size {
		return math.MaxInt
	}
	seq := t.From
	for i := r.Off / t.Region; i*t.Region < r.End(); i++ {
		seq = max(seq, int(t.entries[i][InLog])+1)
	}
	return seq
}

// allSectors are the numbers of all sectors of the file.
func (t *changeTable) allSectors() (sectors []int) {
	for n := range 1 + (len(t.entries)+sectorEntries-1)/sectorEntries {
		sectors = append(sectors, n)
	}
	return sectors
}

// sector encodes sector n of the file.
func (t *changeTable) sector(n int) ([]byte, error) {
	b := make([]byte, 0, sectorSize)
	if n == 0 {
		head, err := json.Marshal(t.changeTableHeader)
		if err != nil || len(head) > sectorBody {
			return nil, errors.Join(err, fmt.Errorf("%d bytes do not fit into a sector", len(head)))
		}
		b = append(b, head...)
		for len(b) < sectorBody {
			b = append(b, ' ')
		}
	} else {
		for _, m := range t.entries[(n-1)*sectorEntries : min(n*sectorEntries, len(t.entries))] {
			b = binary.LittleEndian.AppendUint32(b, m[InLog])
			b = binary.LittleEndian.AppendUint32(b, m[InGap])
		}
	}
	return appendSector(b[:0], n, b), nil
}

// appendSector appends sector n to b: body, zeroes, the number and the checksum.
func appendSector(b []byte, n int, body []byte) []byte {
	start := len(b)
	b = append(append(b, body...), make([]byte, sectorBody-len(body))...)
	b = binary.LittleEndian.AppendUint32(b, uint32(n))
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

// isSector reports whether b begins with an intact sector n.
func isSector(b []byte, n int) bool {
	return binary.LittleEndian.Uint32(b[sectorBody:]) == uint32(n) &&
		binary.LittleEndian.Uint32(b[sectorBody+4:]) == crc32.Checksum(b[:sectorBody+4], castagnoli)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// write writes sectors of the file durably. On failure it removes the file. flag is for OpenFile. mu is held.
func (w *ChangeTracker) write(flag int, sectors []int) error {
	if len(sectors) == 0 {
		return nil
	}
	err := w.tryWrite(flag, sectors)
	if err == nil {
		head := w.table.changeTableHeader
		w.durable.Store(&head)
		return nil
	}
	w.invalidate(fmt.Errorf("the change tracking file could not be written: %w", err))
	return w.remove()
}

func (w *ChangeTracker) tryWrite(flag int, sectors []int) error {
	f, err := w.fs.OpenFile(w.path, os.O_RDWR|flag, 0o600)
	if err != nil {
		return err
	}
	for _, n := range sectors {
		var b []byte
		if b, err = w.table.sector(n); err == nil {
			_, err = f.WriteAt(b, int64(n)*sectorSize)
		}
		if err != nil {
			break
		}
	}
	if err == nil {
		err = f.Datasync()
	}
	return errors.Join(err, f.Close())
}

func readWritten(fsys vfs.FS, path string) (*changeTable, error) {
	const limit = (extent.MaxRegions/sectorEntries + 2) * sectorSize
	b, err := vfs.ReadFile(fsys, path, limit+1)
	if err != nil {
		return nil, err
	}
	size := int64(len(b))
	if size < sectorSize || size > limit {
		return nil, fmt.Errorf("%s has %d bytes", path, size)
	}
	t := &changeTable{}
	for n := 0; len(b) >= sectorSize; n, b = n+1, b[sectorSize:] {
		s := b[:sectorSize]
		if !isSector(s, n) {
			return nil, fmt.Errorf("%s is damaged in sector %d", path, n)
		}
		if n == 0 {
			if err := json.Unmarshal(s[:sectorBody], &t.changeTableHeader); err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			if t.Version != writtenVersion || t.Size < 1 || t.Region < 1 {
				return nil, fmt.Errorf("%s is of version %d, not %d", path, t.Version, writtenVersion)
			}
			continue
		}
		for i := range sectorEntries {
			t.entries = append(t.entries, dirtyEntry{binary.LittleEndian.Uint32(s[8*i:]), binary.LittleEndian.Uint32(s[8*i+4:])})
		}
	}
	n := (t.Size + t.Region - 1) / t.Region
	if n > int64(len(t.entries)) {
		return nil, fmt.Errorf("%s has entries for %d regions, not %d", path, len(t.entries), n)
	}
	t.entries = t.entries[:n]
	return t, nil
}
