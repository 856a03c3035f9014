package scrubsums

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"

	"mars/internal/storage/extent"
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

func (f frame) encode(h header) []byte {
	b := make([]byte, 0, frameBytes(len(f.sums)))
	b = le.AppendUint64(b, uint64(f.end-f.first))
	b = le.AppendUint32(b, uint32(len(f.sums)))
	for _, sum := range f.sums {
		b = le.AppendUint64(b, uint64(sum))
	}
	return appendChecksum(b, h.seed(f.first))
}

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

// Reader reads a table from its start to its end. After damage or an error all further sums are Unknown, as are those of
// the nil Reader.
type Reader struct {
	header
	in      *bufio.Reader
	current frame
	read    int64 // bytes of the header and of the intact frames so far
	ended   bool
}

// NewReader returns nil unless in begins with the header of a table.
func NewReader(in io.Reader) *Reader {
	buffered := bufio.NewReaderSize(in, 64<<10)
	h, ok := readHeader(buffered)
	if !ok {
		return nil
	}
	return &Reader{header: h, in: buffered, read: headerSize}
}

// next advances to the next frame, and reports whether there is one.
func (r *Reader) next() bool {
	if r.ended {
		return false
	}
	f, ok := r.readFrame(r.in, r.current.end)
	if !ok {
		r.ended = true
		return false
	}
	r.current = f
	r.read += frameBytes(len(f.sums))
	return true
}

// Of returns the sum of a range of whole chunks. The ranges of successive calls must ascend.
func (r *Reader) Of(chunks extent.Range) (total Sum) {
	if r == nil || !r.isWhole(chunks) {
		return Unknown
	}
	for i := range r.touched(chunks) {
		for i >= r.current.end {
			if !r.next() {
				return Unknown
			}
		}
		sum := r.current.at(i)
		if sum == Unknown {
			return Unknown
		}
		total += sum
	}
	return total
}
