package logrecord

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"math"
	"sync"
	"time"
)

// Entry is one change of the device to log. Data has 1 to MaxPayload bytes and must not change until Append returns;
// for CodeDiscard and CodeZeroes it is a RangePayload.
type Entry struct {
	Pos  int64
	Code Code
	Data []byte

	packed *packed // from ZeroEntries: what is stored instead of Data
}

// packed is a compressed payload with its folded digest.
type packed struct {
	stored []byte // padded to the payload area
	length int    // exact compressed length
	digest [16]byte
}

// Placed describes a record that was written. Neighbouring entries of one Append may share a record, and a long entry
// may be split, so there is one Placed for each record, not for each entry. Together they cover the same device bytes
// in the same order.
type Placed struct {
	Pos  int64
	Code Code
	Len  int64 // device bytes covered: the payload, or the range of CodeDiscard and CodeZeroes
	// DataOffset is the file offset of the payload; -1 for the compressed zeros of
	// ZeroEntries, which need not be read.
	DataOffset int64
	End        int64  // log position after the record
	Mark       string // the payload of CodeMark
}

// CheckEntry returns an ErrEntry if e cannot be made into records.
func CheckEntry(e *Entry) error {
	if len(e.Data) == 0 || len(e.Data) > MaxPayload {
		return fmt.Errorf("payload of %d bytes at device offset %d (1 to %d allowed): %w", len(e.Data), e.Pos, MaxPayload, ErrEntry)
	}
	n := int64(len(e.Data))
	switch e.Code {
	case CodeWrite:
	case CodeDiscard, CodeZeroes:
		var err error
		if n, err = ParseRangePayload(e.Data); err != nil {
			return fmt.Errorf("%v at device offset %d: %w: %w", e.Code, e.Pos, err, ErrEntry)
		}
	}
	if e.Pos < 0 || e.Pos > math.MaxInt64-n {
		return fmt.Errorf("%v of %d bytes at device offset %d: %w", e.Code, n, e.Pos, ErrEntry)
	}
	return nil
}

// Zeros backs the Data of ZeroEntries.
var Zeros [MaxPayload]byte

// packedZeros returns n zero bytes compressed with zlib; n is a multiple of a sector.
var packedZeros = func() func(n int) *packed {
	var mu sync.Mutex
	cache := map[int]*packed{} // at most MaxPayload/sectorSize
	return func(n int) *packed {
		mu.Lock()
		defer mu.Unlock()
		if p := cache[n]; p != nil {
			return p
		}
		var buf bytes.Buffer
		w, _ := zlib.NewWriterLevel(&buf, zlib.BestCompression) // fails for bad levels only
		w.Write(Zeros[:n])                                      // a bytes.Buffer does not fail
		w.Close()
		sum, _ := PayloadDigest(DigestCRC32C, Zeros[:n])
		p := &packed{length: buf.Len(), digest: Fold(sum)}
		p.stored = make([]byte, padded(p.length))
		copy(p.stored, buf.Bytes())
		cache[n] = p
		return p
	}
}()

// ZeroEntries yields write entries that put zeros on length bytes from pos on, for logs that the original must be able
// to replay: its readers skip CodeZeroes. Each entry has the compressed payload of up to 31.5 KiB, which takes less
// than 100 bytes in the log; its Placed.DataOffset is -1. A rest of less than a sector is stored uncompressed.
func ZeroEntries(pos, length int64) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for length > 0 {
			n := min(length, MaxPayload)
			e := Entry{Pos: pos, Code: CodeWrite}
			if n >= SectorSize {
				n -= n % SectorSize
				e.packed = packedZeros(int(n))
			}
			e.Data = Zeros[:n]
			if !yield(e) {
				return
			}
			pos, length = pos+n, length-n
		}
	}
}

// inlinePayload is the size below which a payload is copied after its header: that takes less time than one more
// vector for the kernel.
const inlinePayload = 1024

// Batch has the encoded entries of one write call. Its buffers are used again for the next batch.
type Batch struct {
	End     int64 // file offset after the last record
	Seq     uint32
	Arena   []byte // headers, trailers, small payloads
	flushed int    // arena bytes before this offset are in bufs already
	Bufs    [][]byte
	Placed  []Placed
	parts   [][]byte // payload of the record being built
}

// keepArena bounds the arena that an idle Writer keeps, in bytes.
const keepArena = 256 << 10

func (b *Batch) Reset(end int64, seq uint32) {
	b.End = end
	b.Seq = seq
	b.flushed = 0
	if cap(b.Arena) > keepArena {
		b.Arena = nil
	}
	b.Arena = b.Arena[:0]
	clear(b.Bufs) // payloads belong to the callers
	b.Bufs, b.Placed = b.Bufs[:0], b.Placed[:0]
	clear(b.parts)
	b.parts = b.parts[:0]
}

// Reserve makes room for n bytes in the arena, which must not move while vectors point into it.
func (b *Batch) Reserve(n int) {
	if n > cap(b.Arena) {
		b.Arena = make([]byte, 0, n)
	}
}

// ArenaNeed is an upper bound of the arena bytes of an entry.
func ArenaNeed(e *Entry, maxRecord int) int {
	records := 1
	if e.Code == CodeWrite && e.packed == nil {
		// One more for a region border inside the entry.
		records = (len(e.Data)+maxRecord-1)/maxRecord + 1
	}
	n := records * Overhead
	if e.packed != nil {
		return n + len(e.packed.stored)
	}
	return n + min(len(e.Data), records*inlinePayload)
}

// Add encodes the entries of one Append. Writes to consecutive ranges of the device share a record of up to maxRecord
// bytes.
func (b *Batch) Add(entries []Entry, maxRecord int, stamp time.Time) {
	for i := 0; i < len(entries); {
		e := &entries[i]
		if e.Code != CodeWrite || e.packed != nil {
			b.record(e.Pos, e.Code, append(b.parts[:0], e.Data), len(e.Data), e.packed, stamp)
			i++
			continue
		}
		room := recordRoom(e.Pos, maxRecord)
		if len(e.Data) > room {
			b.split(e, maxRecord, stamp)
			i++
			continue
		}
		parts, total := append(b.parts[:0], e.Data), len(e.Data)
		for i++; i < len(entries); i++ {
			n := &entries[i]
			if n.Code != CodeWrite || n.packed != nil || n.Pos != e.Pos+int64(total) || total+len(n.Data) > room {
				break
			}
			parts, total = append(parts, n.Data), total+len(n.Data)
		}
		b.record(e.Pos, CodeWrite, parts, total, nil, stamp)
	}
}

// recordRoom is the largest payload of a record that starts at device offset pos. Records of at most a page do not
// cross the regions of the original's writer either.
func recordRoom(pos int64, maxRecord int) int {
	if maxRecord > kernelPayload {
		return maxRecord
	}
	return min(maxRecord, kernelRegion-int(pos%kernelRegion))
}

// split encodes an entry that is longer than a record.
func (b *Batch) split(e *Entry, maxRecord int, stamp time.Time) {
	pos, data := e.Pos, e.Data
	for len(data) > 0 {
		n := min(len(data), recordRoom(pos, maxRecord))
		b.record(pos, CodeWrite, append(b.parts[:0], data[:n]), n, nil, stamp)
		pos, data = pos+int64(n), data[n:]
	}
}

// record encodes one record. total is the length of all parts.
func (b *Batch) record(pos int64, code Code, parts [][]byte, total int, z *packed, stamp time.Time) {
	b.parts = parts
	stored := total
	raw := 0
	area := total
	flags := DigestCRC32C
	var digest [16]byte
	if z != nil {
		stored = z.length
		raw = total
		area = len(z.stored)
		flags |= CompressZlib
		digest = z.digest
		parts = append(parts[:0], z.stored)
	}
	areaSum := CRC32CParts(parts, area)
	if z == nil {
		digest = Fold(areaSum)
	}
	b.Seq++
	start := len(b.Arena)
	b.Arena = append(b.Arena, Zeros[:HeaderSize]...)
	putHeader(b.Arena[start:], Overhead+area, stamp, pos, stored, raw, code)
	crc := extendCRC(crc32.Checksum(b.Arena[start:], Castagnoli), areaSum, area)
	for _, p := range parts {
		b.payload(p)
	}
	end := len(b.Arena)
	b.Arena = append(b.Arena, Zeros[:TrailerSize]...)
	putTrailer(b.Arena[end:], flags, b.Seq, digest)
	crc = crc32.Update(crc, Castagnoli, b.Arena[end:])
	binary.LittleEndian.PutUint32(b.Arena[start+offSeal:], crc)

	p := Placed{Pos: pos, Code: code, Len: int64(total), DataOffset: b.End + HeaderSize}
	switch {
	case z != nil:
		p.DataOffset = -1
	case code == CodeDiscard || code == CodeZeroes:
		p.Len, _ = ParseRangePayload(parts[0]) // checked by Entry.check
	case code == CodeLineage:
		p.Len = 0
	case code == CodeMark:
		p.Len, p.Mark = 0, string(parts[0])
	}
	b.End += int64(Overhead + area)
	p.End = b.End
	b.Placed = append(b.Placed, p)
}

// payload adds p to the batch: a copy if it is short, else a reference.
func (b *Batch) payload(p []byte) {
	if len(p) < inlinePayload {
		b.Arena = append(b.Arena, p...)
		return
	}
	b.flushArena()
	b.Bufs = append(b.Bufs, p)
}

// flushArena adds the arena bytes since the last vector to bufs.
func (b *Batch) flushArena() {
	if n := len(b.Arena); n > b.flushed {
		b.Bufs = append(b.Bufs, b.Arena[b.flushed:n:n])
		b.flushed = n
	}
}

// Vectors returns the whole batch, ready to be written.
func (b *Batch) Vectors() [][]byte {
	b.flushArena()
	return b.Bufs
}

func putHeader(b []byte, total int, stamp time.Time, pos int64, stored, raw int, code Code) {
	le := binary.LittleEndian
	le.PutUint64(b[offMagic:], StartMagic)
	b[offVersion], b[offValid] = formatVersion, 1
	le.PutUint16(b[offTotal:], uint16(total))
	le.PutUint64(b[offSec:], uint64(stamp.Unix()))
	le.PutUint64(b[offNsec:], uint64(stamp.Nanosecond()))
	le.PutUint64(b[offPos:], uint64(pos))
	le.PutUint16(b[offStored:], uint16(stored))
	le.PutUint16(b[offRaw:], uint16(raw))
	le.PutUint16(b[offCode:], uint16(code))
}

func putTrailer(b []byte, flags Flags, seq uint32, digest [16]byte) {
	le := binary.LittleEndian
	le.PutUint64(b[offEndMagic:], EndMagic)
	b[offValid2], b[offMarker] = 1, sealMarker
	le.PutUint16(b[offFlags:], uint16(flags))
	le.PutUint32(b[offSeq:], seq)
	copy(b[OffDigest:], digest[:])
}
