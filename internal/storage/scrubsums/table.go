package scrubsums

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
)

// A table is a file with a Sum for each chunk of a device at a barrier. It has a header and frames.
const (
	tableMagic   = "MARSsums"
	tableVersion = 1

	barrierSize     = 32
	crcSize         = 4
	headerSize      = 8 + 4 + 8 + 8 + barrierSize + crcSize
	frameHeaderSize = 8 + 4
	sumSize         = 8
	frameSums       = 512 // the most in one frame

	maxSize = 1 << 61 // of a device, so that no offset overflows
)

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// header tells what a table has the sums of.
type header struct {
	grid
	barrier string
	key     Key
}

func (h header) encode() []byte {
	var barrier [barrierSize]byte
	copy(barrier[:], h.barrier)
	b := le.AppendUint32([]byte(tableMagic), tableVersion)
	b = le.AppendUint64(b, uint64(h.size))
	b = le.AppendUint64(b, uint64(h.key))
	return appendChecksum(append(b, barrier[:]...), 0)
}

func readHeader(r io.Reader) (h header, ok bool) {
	b := make([]byte, headerSize)
	if _, err := io.ReadFull(r, b); err != nil {
		return h, false
	}
	h.grid = gridOf(int64(le.Uint64(b[12:])))
	h.key = Key(le.Uint64(b[20:]))
	h.barrier = string(bytes.TrimRight(b[28:][:barrierSize], "\x00"))
	return h, h.size > 0 && h.size <= maxSize && bytes.Equal(b, h.encode())
}

// seed is the start value of the checksum of a frame, which is therefore valid in only one place of one table.
func (h header) seed(first int64) uint32 {
	return le.Uint32(h.encode()[headerSize-crcSize:]) + uint32(first)
}

func appendChecksum(b []byte, seed uint32) []byte {
	return le.AppendUint32(b, crc32.Update(seed, castagnoli, b))
}

// frame has the sums of the chunks from first up to end. A single sum stands for all of them.
type frame struct {
	first, end int64
	sums       []Sum
}

func (f frame) at(i int64) Sum { return f.sums[min(i-f.first, int64(len(f.sums)-1))] }

func frameBytes(sums int) int64 { return int64(frameHeaderSize + sums*sumSize + crcSize) }

// readFrame reads the frame that begins with a chunk. It returns false if that is missing or damaged.
func (h header) readFrame(r io.Reader, first int64) (frame, bool) {
	b := make([]byte, frameBytes(frameSums))
	if _, err := io.ReadFull(r, b[:frameHeaderSize]); err != nil {
		return frame{}, false
	}
	chunks := int64(le.Uint64(b))
	sums := int64(le.Uint32(b[8:]))
	fits := chunks > 0 && chunks <= h.count()-first && sums <= frameSums
	if !fits || (sums != 1 && sums != chunks) {
		return frame{}, false
	}
	b = b[:frameBytes(int(sums))]
	if _, err := io.ReadFull(r, b[frameHeaderSize:]); err != nil {
		return frame{}, false
	}
	f := frame{first, first + chunks, make([]Sum, sums)}
	for i := range f.sums {
		f.sums[i] = Sum(le.Uint64(b[frameHeaderSize+i*sumSize:]))
	}
	body := len(b) - crcSize
	return f, le.Uint32(b[body:]) == crc32.Update(h.seed(first), castagnoli, b[:body])
}

// reader reads the frames of a table in order.
type reader struct {
	header
	in      *bufio.Reader
	current frame
	read    int64 // bytes of the header and of the intact frames so far
}

// newReader returns nil unless in begins with the header of a table.
func newReader(in io.Reader) *reader {
	buffered := bufio.NewReaderSize(in, 64<<10)
	h, ok := readHeader(buffered)
	if !ok {
		return nil
	}
	return &reader{header: h, in: buffered, read: headerSize}
}

// next advances to the next frame, and reports whether there is an intact one.
func (r *reader) next() bool {
	f, ok := r.readFrame(r.in, r.current.end)
	if ok {
		r.current = f
		r.read += frameBytes(len(f.sums))
	}
	return ok
}
