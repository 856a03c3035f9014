package timeline

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
)

// Segment is a copy of the bytes [Start, End) of a log. docs/internals/SNAPSHOT-FORMAT.md has the layout of its file.
type Segment struct {
	ID    uint64         `json:"id,omitempty"`  // of its file; 0: it is empty, and has none
	Dir   string         `json:"dir,omitempty"` // "": Files.Dir
	Log   logrecord.Name `json:"-"`
	Start int64          `json:"start"`
	End   int64          `json:"end"`
	Size  int64          `json:"size"`          // of the device
	Last  time.Time      `json:"last,omitzero"` // stamp of its last record
}

// Length returns the bytes of log in the segment.
func (s Segment) Length() int64 { return s.End - s.Start }

// storedSegment is a Segment in JSON.
type storedSegment struct {
	Name string `json:"log"`
	segmentFields
}

// segmentFields is Segment without its methods.
type segmentFields Segment

// MarshalJSON writes the log as its name.
func (s Segment) MarshalJSON() ([]byte, error) {
	return json.Marshal(storedSegment{s.Log.String(), segmentFields(s)})
}

// UnmarshalJSON is the inverse of MarshalJSON.
func (s *Segment) UnmarshalJSON(b []byte) (err error) {
	var stored storedSegment
	if err := json.Unmarshal(b, &stored); err != nil {
		return err
	}
	*s = Segment(stored.segmentFields)
	if s.Start < 0 || s.End < s.Start || (s.ID == 0 && s.End > s.Start) {
		return fmt.Errorf("segment %d of %s has the range %d..%d", s.ID, stored.Name, s.Start, s.End)
	}
	s.Log, err = logrecord.ParseName(stored.Name)
	return err
}

// Path returns the file of a segment.
func (f Files) Path(s Segment) string {
	return filepath.Join(cmp.Or(s.Dir, f.Dir), fmt.Sprintf("snapshot-%d.log", s.ID))
}

// header is the start of the file of a segment. It lies within one sector, and a CRC-32C follows it.
type header struct {
	Magic           [8]byte
	Version, Volume uint32
	ID              uint64
	Start, End      int64
	Last            int64 // nanoseconds since 1970
}

const (
	headerSpace   = 4096 // bytes before the first record
	formatVersion = 1
)

var magic = [8]byte{'M', 'A', 'R', 'S', 'P', 'A', 'S', 'T'}

func encodeHeader(h header) []byte {
	b, _ := binary.Append(nil, binary.LittleEndian, h) // its fields have fixed sizes
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// DamageError says that a segment cannot be read from an offset of its log on.
type DamageError struct {
	ID     uint64
	Offset int64
	Before time.Time // stamp of the last record before Offset; zero if there is none
	Path   string
	Err    error
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("the retained log %s is damaged: %v", e.Path, e.Err)
}
func (e *DamageError) Unwrap() error { return e.Err }

// SegmentFile is the open file of a segment. Its reads are safe for concurrent use.
type SegmentFile struct {
	Segment // with End and Last as the file has them
	path    string
	file    vfs.File
}

// Create creates the file of an empty segment. Append makes it durable; the caller syncs its directory.
func (f Files) Create(s Segment) (*SegmentFile, error) {
	file, err := f.FS.OpenFile(f.Path(s), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return &SegmentFile{s, f.Path(s), file}, nil
}

// Open opens the file of a segment with os.O_RDONLY or os.O_RDWR. The file can be longer than s.
func (f Files) Open(s Segment, flag int) (*SegmentFile, error) {
	file, err := f.FS.OpenFile(f.Path(s), flag, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &DamageError{ID: s.ID, Offset: s.Start, Path: f.Path(s), Err: fs.ErrNotExist}
	}
	if err != nil {
		return nil, err
	}
	sf := &SegmentFile{s, f.Path(s), file}
	for range 3 { // Append may be writing the header
		if err = sf.readHeader(); err == nil {
			return sf, nil
		}
	}
	return nil, errors.Join(&DamageError{ID: s.ID, Offset: s.Start, Path: sf.path, Err: err}, file.Close())
}

func (f *SegmentFile) readHeader() error {
	var h header
	b := make([]byte, binary.Size(h)+crc32.Size)
	if n, err := f.file.ReadAt(b, 0); n < len(b) {
		return err
	}
	if _, err := binary.Decode(b, binary.LittleEndian, &h); err != nil {
		return err
	}
	if !bytes.Equal(b, encodeHeader(header{magic, formatVersion, 0, f.ID, f.Start, h.End, h.Last})) || h.End < f.End {
		return errors.New("its header is wrong")
	}
	f.End, f.Last = h.End, time.Unix(0, h.Last)
	return nil
}

// Close closes the file.
func (f *SegmentFile) Close() error { return f.file.Close() }

// Sync makes durable what a killed process has appended.
func (f *SegmentFile) Sync() error { return f.file.Datasync() }

// Present returns the offset of the log up to which the file has bytes. It is End unless the file was truncated.
func (f *SegmentFile) Present() (int64, error) {
	size, err := f.file.Size()
	return min(f.End, f.Start+max(0, size-headerSpace)), err
}

// ReadAt reads at an offset of the log. Bytes before the segment read as zeroes.
func (f *SegmentFile) ReadAt(p []byte, off int64) (int, error) {
	before := int(min(max(0, f.Start-off), int64(len(p))))
	clear(p[:before])
	n, err := f.file.ReadAt(p[before:], headerSpace+max(0, off-f.Start))
	return before + n, err
}

// Records returns a reader of the records [from, to).
func (f *SegmentFile) Records(from, to int64) *logrecord.Reader {
	return logrecord.NewReader(f, to, f.Log, logrecord.ReaderOptions{Mode: logrecord.Compat, Start: from, End: to,
		MaxPos: f.Size, Durable: to, DurableKnown: true})
}

// Scan calls visit for the records before an offset, until it returns false.
func (f *SegmentFile) Scan(ctx context.Context, to int64, visit func(*logrecord.Record) bool) error {
	r := f.Records(f.Start, to)
	at := f.Start
	before := time.Time{}
	defer r.Close()
	for {
		rec, err := r.Next(ctx)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			return &DamageError{f.ID, at, before, f.path, err}
		case !visit(rec):
			return nil
		}
		at, before = rec.End(), rec.Stamp
	}
}

// dirtyBytes is how much Append writes between two syncs. It bounds its share of the page cache.
const dirtyBytes = 32 << 20

// Append copies log up to an offset through buf, and makes that durable. After a crash the segment has all of it or
// nothing.
func (f *SegmentFile) Append(log io.ReaderAt, end int64, buf []byte) error {
	for from := f.End; from < end; from += dirtyBytes {
		if err := f.copy(log, from, min(from+dirtyBytes, end), buf); err != nil {
			return err
		}
	}
	return f.Extend(log, end)
}

// Extend moves the end of the segment durably, after Put and Flush of all bytes up to there. log has these bytes.
func (f *SegmentFile) Extend(log io.ReaderAt, end int64) error {
	last, _ := logrecord.StampAt(log, end-1)
	last = Later(Later(f.Last, last), time.Unix(0, 0))
	if _, err := f.file.WriteAt(encodeHeader(header{magic, formatVersion, 0, f.ID, f.Start, end, last.UnixNano()}), 0); err != nil {
		return err
	}
	if err := f.file.Datasync(); err != nil {
		return err
	}
	f.End, f.Last = end, last
	return nil
}

// copy writes the bytes [from, to) of log durably.
func (f *SegmentFile) copy(log io.ReaderAt, from, to int64, buf []byte) error {
	for at := from; at < to; at += int64(len(buf)) {
		p := buf[:min(int64(len(buf)), to-at)]
		if n, err := log.ReadAt(p, at); n < len(p) {
			return fmt.Errorf("read %s at %d: %w", f.Log, at, err)
		}
		if err := f.Put(p, at); err != nil {
			return err
		}
	}
	return f.Flush()
}

// Put writes bytes at an offset of the log after the end of the segment. They count after Extend.
func (f *SegmentFile) Put(p []byte, off int64) error {
	off += headerSpace - f.Start
	_, err := f.file.WriteAt(p, off)
	vfs.StartWriteOut(f.file, off, len(p))
	return err
}

// Flush makes the bytes of Put durable. It can run beside Put.
func (f *SegmentFile) Flush() error {
	size, err := f.file.Size()
	if err != nil {
		return err
	}
	if err := f.file.Datasync(); err != nil {
		return err
	}
	if h, ok := f.file.(vfs.Fd); ok { // the recovery window is seldom read
		pagecache.Drop(int(h.Fd()), 0, size)
	}
	return nil
}
