package scrub

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"mars/logfile"
)

// Layout of a digest file: a header, frames, and a trailer.
const (
	fileMagic   = "MARSVRFY"
	fileVersion = 1

	headerSize      = 144
	frameHeaderSize = 12
	entrySize       = 8 + sumSize
	crcSize         = 4
	trailerSize     = 8 + 8 + sumSize + crcSize

	sumSize         = 16
	maxFrameEntries = 4096
	unreadableBit   = 1 << 63
	trailerMagic    = "VRFY-END"
)

// maxSize keeps sums of offsets from overflowing.
const maxSize = 1 << 61

// errDamaged: a digest file is incomplete, has a wrong checksum, or has an unknown version.
var errDamaged = errors.New("damaged digest file")

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// sum is a digest.
type sum [sumSize]byte

// header says what a file has digests of. Files can be compared if their headers are equal.
type header struct {
	size, chunk int64
	at          logfile.Position
	token       sum // digest of the token
	scope       sum // digest of the ranges that are scanned
}

// encode returns the header as it is stored. Its last bytes are its checksum.
func (h header) encode() []byte {
	b := append(make([]byte, 0, headerSize), fileMagic...)
	b = le.AppendUint32(b, fileVersion)
	b = le.AppendUint32(b, 0) // volume
	b = le.AppendUint64(b, uint64(h.size))
	b = le.AppendUint64(b, uint64(h.chunk))
	b = append(append(b, h.token[:]...), h.scope[:]...)
	b = le.AppendUint64(b, uint64(h.at.Offset))
	b = le.AppendUint32(b, uint32(h.at.Log.Seq))
	var host [64]byte
	copy(host[:], h.at.Log.Host)
	return seal(append(b, host[:]...), 0)
}

// decodeHeader reads a header of headerSize bytes.
func decodeHeader(b []byte) (h header, err error) {
	switch {
	case string(b[:len(fileMagic)]) != fileMagic || !sealed(b, 0):
		return h, fmt.Errorf("%w: wrong header", errDamaged)
	case le.Uint32(b[8:]) != fileVersion || le.Uint32(b[12:]) != 0:
		return h, fmt.Errorf("%w: version %d, volume %d", errDamaged, le.Uint32(b[8:]), le.Uint32(b[12:]))
	}
	h = header{size: int64(le.Uint64(b[16:])), chunk: int64(le.Uint64(b[24:])), token: sum(b[32:]), scope: sum(b[48:])}
	host := b[76:140]
	for len(host) > 0 && host[len(host)-1] == 0 {
		host = host[:len(host)-1]
	}
	h.at = logfile.Position{Log: logfile.Name{Seq: int(le.Uint32(b[72:])), Host: string(host)}, Offset: int64(le.Uint64(b[64:]))}
	if h.size < 1 || h.size > maxSize || h.chunk < 1 || h.chunk > maxSize {
		return h, fmt.Errorf("%w: chunks of %d bytes in %d", errDamaged, h.chunk, h.size)
	}
	return h, nil
}

// seed is the start value of the checksums of frames and trailer. So they are not valid after another header.
func (h header) seed() uint32 { return le.Uint32(h.encode()[headerSize-crcSize:]) }

// length is the length of the chunk at off; the last one can be short.
func (h header) length(off int64) int64 { return min(h.chunk, h.size-off) }

// seal appends the checksum of b.
func seal(b []byte, seed uint32) []byte { return le.AppendUint32(b, crc32.Update(seed, castagnoli, b)) }

// sealed reports whether b ends with its checksum.
func sealed(b []byte, seed uint32) bool {
	n := len(b) - crcSize
	return le.Uint32(b[n:]) == crc32.Update(seed, castagnoli, b[:n])
}

// entry describes a chunk that has other bytes than zeroes, or cannot be read.
type entry struct {
	off        int64
	unreadable bool
	sum        sum
}

func (e entry) appendTo(b []byte) []byte {
	word := uint64(e.off)
	if e.unreadable {
		word |= unreadableBit
	}
	return append(le.AppendUint64(b, word), e.sum[:]...)
}

// encodeFrame returns a frame with the entries of the chunks from the end of the previous frame up to end.
func encodeFrame(entries []entry, end int64, seed uint32) []byte {
	b := make([]byte, 0, frameHeaderSize+len(entries)*entrySize+crcSize)
	b = le.AppendUint32(le.AppendUint64(b, uint64(end)), uint32(len(entries)))
	for _, e := range entries {
		b = e.appendTo(b)
	}
	return seal(b, seed)
}

// frameReader reads the frames of a file in order.
type frameReader struct {
	header
	r    *bufio.Reader
	done int64 // the frames so far cover the device up to here
	read int64 // length of the header and of these frames
}

// newFrameReader reads the header of a file.
func newFrameReader(r io.Reader) (*frameReader, error) {
	f := &frameReader{r: bufio.NewReaderSize(r, 64<<10), read: headerSize}
	b := make([]byte, headerSize)
	err := f.fill(b)
	if err == nil {
		f.header, err = decodeHeader(b)
	}
	return f, err
}

// fill reads len(b) bytes.
func (f *frameReader) fill(b []byte) error {
	_, err := io.ReadFull(f.r, b)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("%w: it ends at device offset %d", errDamaged, f.done)
	}
	return err
}

// complete reports whether all frames have been read.
func (f *frameReader) complete() bool { return f.done == f.size }

// next returns the entries of the next frame.
func (f *frameReader) next() ([]entry, error) {
	b := make([]byte, frameHeaderSize)
	if err := f.fill(b); err != nil {
		return nil, err
	}
	end, n := int64(le.Uint64(b)), le.Uint32(b[8:])
	damaged := fmt.Errorf("%w: wrong frame at byte %d", errDamaged, f.read)
	if end <= f.done || end > f.size || n > maxFrameEntries {
		return nil, damaged
	}
	endsInsideChunk := end < f.size && end%f.chunk != 0
	if endsInsideChunk {
		return nil, damaged
	}
	b = append(b, make([]byte, n*entrySize+crcSize)...)
	if err := f.fill(b[frameHeaderSize:]); err != nil {
		return nil, err
	}
	if !sealed(b, f.seed()) {
		return nil, damaged
	}
	entries := make([]entry, n)
	from := f.done
	for i := range entries {
		p := b[frameHeaderSize+i*entrySize:]
		e := entry{off: int64(le.Uint64(p) &^ unreadableBit), unreadable: le.Uint64(p)&unreadableBit != 0, sum: sum(p[8:])}
		if e.off < from || e.off >= end || e.off%f.chunk != 0 {
			return nil, damaged
		}
		entries[i] = e
		from = e.off + f.chunk
	}
	f.done = end
	f.read += int64(len(b))
	return entries, nil
}

// trailer ends a complete file.
type trailer struct {
	unreadable int64 // bytes
	digest     sum
}

func (t trailer) encode(seed uint32) []byte {
	return seal(append(le.AppendUint64([]byte(trailerMagic), uint64(t.unreadable)), t.digest[:]...), seed)
}

// decodeTrailer reads a trailer of trailerSize bytes.
func decodeTrailer(b []byte, seed uint32) (t trailer, ok bool) {
	return trailer{int64(le.Uint64(b[8:])), sum(b[16:])}, string(b[:8]) == trailerMagic && sealed(b, seed)
}
