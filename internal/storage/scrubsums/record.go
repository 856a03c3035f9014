package scrubsums

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"

	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

const (
	recordVersion = 1
	maxIntervals  = 4
	maxRecord     = 256 << 20 // bytes that are read of the file
	minAppended   = 16 << 10  // bytes that are appended before the file is replaced, or its length if that is more
)

// record tells which chunks were written after each of the last barriers. Its file has one line with all of that, and a
// further line for each change.
type record struct {
	label
	intervals []*interval // the oldest first

	firstLine, length int64 // bytes in the file
}

// label tells for which disk a record is complete.
type label struct {
	Identity string `json:"identity"`
	Era      int64  `json:"era"`
	// Ends are the last two ends of the dirty zone, with the identities of their logs. One of them is published.
	Ends [2]string                   `json:"ends"`
	Seal emptymap.OfflineFingerprint `json:"seal,omitzero"` // only its heads while the disk is open
	// Images is nil if version 0.6 has written the line.
	Images *imageFingerprint `json:"images,omitempty"`
	// Edited tells that another program has written the disk, and that the copies have not been equal since.
	Edited bool `json:"edited,omitempty"`
}

// interval has the writes from a barrier up to the next one.
type interval struct {
	barrier string
	at      string // the position of the barrier, with the identity of its log
	written chunkSet
	unsaved chunkSet // the part of written that the file lacks
}

func newInterval(barrier, at string, size int64) *interval {
	return &interval{barrier, at, newChunkSet(size), newChunkSet(size)}
}

func (p *interval) add(r extent.Range) {
	for i := range p.written.touched(r) {
		if !p.written.has(i) {
			p.written.add(i)
			p.unsaved.add(i)
		}
	}
}

// line is one line of the file.
type line struct {
	Version int `json:"version"`
	label
	Periods []storedInterval `json:"periods"`
}

type storedInterval struct {
	Mark    string `json:"mark"`
	At      string `json:"at"`
	Size    int64  `json:"size"`
	Written []byte `json:"written"`
}

// since returns the intervals from a barrier on; nil if the record does not reach back to it.
func (r *record) since(barrier string) []*interval {
	first := slices.IndexFunc(r.intervals, func(p *interval) bool { return p.barrier == barrier })
	if first < 0 {
		return nil
	}
	return r.intervals[first:]
}

// dropBefore drops the intervals before a barrier, and reports whether the record has that barrier.
func (r *record) dropBefore(barrier string) bool {
	needed := r.since(barrier)
	if needed != nil {
		r.intervals = slices.Clone(needed)
	}
	return needed != nil
}

// newest returns nil if there is no interval.
func (r *record) newest() *interval {
	if len(r.intervals) == 0 {
		return nil
	}
	return r.intervals[len(r.intervals)-1]
}

// hasSigns reports whether the fingerprint in the label has followed the writes of marsd. Without an interval it is
// taken only when the disk is closed.
func (r *record) hasSigns() bool {
	return r.newest() != nil || (r.Images != nil && r.Images.Closed)
}

// begin adds an interval. The oldest one stays, because the scrub checksums belong to its barrier.
func (r *record) begin(p *interval) {
	if len(r.intervals) == maxIntervals {
		r.intervals[0].written.addSet(r.intervals[1].written)
		r.intervals = slices.Delete(r.intervals, 1, 2)
	}
	r.intervals = append(r.intervals, p)
}

// takeLine returns a line with all written chunks, or only with the unsaved ones. These count as saved afterwards.
func (r *record) takeLine(all bool) []byte {
	l := line{Version: recordVersion, label: r.label}
	for _, p := range r.intervals {
		chunks := p.unsaved
		if all {
			chunks = p.written
		}
		l.Periods = append(l.Periods, storedInterval{p.barrier, p.at, chunks.size, chunks.encode()})
		clear(p.unsaved.pages)
	}
	text, _ := json.Marshal(l) // it has only texts, numbers and bytes
	return withChecksum(text)
}

func withChecksum(text []byte) []byte {
	return fmt.Appendf(nil, "%08x %s\n", crc32.Checksum(text, castagnoli), text)
}

// replaceFile stores the whole record durably.
func (r *record) replaceFile(fsys vfs.FS, path string) error {
	b := r.takeLine(true)
	r.firstLine = int64(len(b))
	r.length = r.firstLine
	return vfs.WriteFile(fsys, path, b, true)
}

// appendToFile stores the label and the unsaved chunks durably.
func (r *record) appendToFile(fsys vfs.FS, path string) error {
	return r.appendLine(fsys, path, vfs.File.Datasync)
}

// appendWithoutSync appends a line that a power cut may lose. The next durable line makes it durable.
func (r *record) appendWithoutSync(fsys vfs.FS, path string) error {
	return r.appendLine(fsys, path, func(vfs.File) error { return nil })
}

func (r *record) appendLine(fsys vfs.FS, path string, syncFile func(vfs.File) error) error {
	if r.length-r.firstLine > max(minAppended, r.firstLine) {
		return r.replaceFile(fsys, path)
	}
	file, err := fsys.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	n, err := file.WriteAt(r.takeLine(false), r.length)
	r.length += int64(n)
	return errors.Join(err, syncFile(file), file.Close())
}

// parseRecord reads a file up to its first damaged line. The label then shows whether writes are missing.
func parseRecord(file []byte) (r record) {
	for stored := range bytes.Lines(file) {
		_, text, _ := bytes.Cut(bytes.TrimSpace(stored), []byte(" "))
		if !bytes.Equal(stored, withChecksum(text)) {
			break
		}
		if !r.apply(text) {
			return record{}
		}
	}
	return r
}

// apply adds the JSON of a line, and reports whether it is valid.
func (r *record) apply(text []byte) bool {
	var l line
	if json.Unmarshal(text, &l) != nil || l.Version != recordVersion {
		return false
	}
	r.label = l.label
	for _, p := range l.Periods {
		if p.Size < 1 || p.Size > maxSize {
			return false
		}
		if r.since(p.Mark) == nil {
			r.begin(newInterval(p.Mark, p.At, p.Size))
		}
		if !r.since(p.Mark)[0].written.addEncoded(p.Written) {
			return false
		}
	}
	return true
}
