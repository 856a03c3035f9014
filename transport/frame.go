package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"sync"

	"github.com/pierrec/lz4/v4"
)

// A frame is a header of 32 bytes and a payload of 0 to maxFrame bytes, little
// endian:
//
//	 0  u16  magic 0x464d ("MF")
//	 2  u8   version 1
//	 3  u8   reserved, 0
//	 4  u32  flags
//	 8  u32  payload length
//	12  u32  CRC-32C of the header with this field zero, and of the payload unless there is flagHeaderSum
//	16  u64  offset of the first payload byte in the file or device
//	24  u64  durable length of the file
const (
	frameMagic   = 0x464d
	frameVersion = 1
	frameHeader  = 32

	// maxFrame is the largest payload of a frame.
	maxFrame = 1 << 20
)

// Frame flags.
const (
	// flagSealed: this frame ends the file, which will never grow.
	flagSealed = 1 << iota
	// flagHeartbeat: the frame has no payload and shows that the connection works.
	flagHeartbeat
	// flagError: the payload is a wireError in JSON; nothing follows.
	flagError
	// flagCompressed: the payload is compressed, see decompress. Only for clients that accept such frames.
	flagCompressed
	// flagIdle, with flagHeartbeat: the next heartbeat comes after idleIntervals. Only for clients that know idle
	// subscriptions.
	flagIdle
	// flagZstd: the payload continues a zstd stream, or begins one. Only for clients that accept such frames.
	flagZstd
	// flagHistory: that stream stays after this frame.
	flagHistory
	// flagBundle, with flagHeartbeat: the following frames come in the segments of a bundle. Only for clients that
	// offer substreams.
	flagBundle
	// flagHeaderSum: the checksum leaves out the payload, which is plain data of a log. TLS protects it in transit, and
	// its records have their own checksums. Only for clients that ask for it.
	flagHeaderSum

	flagsKnown = flagSealed | flagHeartbeat | flagError | flagCompressed | flagIdle | flagZstd | flagHistory | flagBundle | flagHeaderSum
)

// roomOnPath, as the durable length in a frame of a resync or another bulk copy, tells the client that the path has
// spare bandwidth, so that more concurrent requests would carry more. A
// reply says so at most once for roomInterval bytes.
const (
	roomOnPath   = 1
	roomInterval = 64 << 10
)

// sumOfHeader is the value of the query parameter "sum" with which a subscription asks for flagHeaderSum.
const sumOfHeader = "header"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type frame struct {
	flags   uint32
	offset  int64
	durable int64
	payload []byte
}

// isPlainData reports whether the payload has the bytes of the file as they are.
func (f frame) isPlainData() bool {
	return f.flags&(flagHeartbeat|flagError|flagCompressed|flagZstd) == 0
}

// putHeader writes the header of a frame to the start of buf.
func putHeader(buf []byte, f frame) {
	le := binary.LittleEndian
	le.PutUint16(buf[0:], frameMagic)
	buf[2], buf[3] = frameVersion, 0
	le.PutUint32(buf[4:], f.flags)
	le.PutUint32(buf[8:], uint32(len(f.payload)))
	le.PutUint32(buf[12:], 0)
	le.PutUint64(buf[16:], uint64(f.offset))
	le.PutUint64(buf[24:], uint64(f.durable))
	le.PutUint32(buf[12:], frameSum(buf[:frameHeader], f))
}

func frameSum(header []byte, f frame) uint32 {
	sum := crc32.Checksum(header, castagnoli)
	if f.flags&flagHeaderSum != 0 {
		return sum
	}
	return crc32.Update(sum, castagnoli, f.payload)
}

// frameReader decodes a stream of frames. The payload of a frame is valid until release or the next call of next.
type frameReader struct {
	r        io.Reader
	decoders *sync.Pool // of *decoder; nil: compressed frames are refused
	decoder  *decoder   // nil: there is no zstd stream
	hdr      [frameHeader]byte
	buf      *[]byte
	arrived  ArrivalObserver
	place    Placer // may be nil

	pathHasRoom func() // is told of roomOnPath; may be nil
}

// next returns a frame with its content decompressed. It returns io.EOF only between frames, errTruncated if the stream
// ends within one, and errCorrupt for a frame that no correct peer sends.
func (fr *frameReader) next() (frame, error) {
	fr.release()
	if n, err := io.ReadFull(fr.r, fr.hdr[:]); err != nil {
		if n == 0 && err == io.EOF {
			return frame{}, io.EOF
		}
		return frame{}, truncated(err, "in a frame header")
	}
	le := binary.LittleEndian
	h := fr.hdr[:]
	if m := le.Uint16(h); m != frameMagic {
		return frame{}, fmt.Errorf("%w: frame magic %#04x, want %#04x", errCorrupt, m, frameMagic)
	}
	if h[2] != frameVersion {
		return frame{}, fmt.Errorf("%w: frame version %d, want %d", errCorrupt, h[2], frameVersion)
	}
	f := frame{flags: le.Uint32(h[4:]), offset: int64(le.Uint64(h[16:])), durable: int64(le.Uint64(h[24:]))}
	size := le.Uint32(h[8:])
	switch {
	case h[3] != 0 || f.flags&^flagsKnown != 0:
		return frame{}, fmt.Errorf("%w: unknown frame flags %#x", errCorrupt, f.flags)
	case f.flags&flagIdle != 0 && f.flags&flagHeartbeat == 0:
		return frame{}, fmt.Errorf("%w: idle frame (flags %#x) that is no heartbeat", errCorrupt, f.flags)
	case f.flags&(flagCompressed|flagZstd) != 0 &&
		(fr.decoders == nil || bits.OnesCount32(f.flags&(flagCompressed|flagZstd|flagHeartbeat|flagError)) > 1):
		return frame{}, fmt.Errorf("%w: compressed frame (flags %#x) that was not asked for", errCorrupt, f.flags)
	case size > maxFrame:
		return frame{}, fmt.Errorf("%w: frame of %d bytes, at most %d are allowed", errCorrupt, size, maxFrame)
	case f.offset < 0 || f.durable < 0:
		return frame{}, fmt.Errorf("%w: negative frame position", errCorrupt)
	}
	if size > 0 {
		f.payload = fr.roomFor(f, int(size))
		if err := fr.arrived.Fill(fr.r, f.payload, f.offset); err != nil {
			return frame{}, truncated(err, fmt.Sprintf("in a frame of %d bytes", size))
		}
	}
	want := le.Uint32(h[12:])
	le.PutUint32(h[12:], 0)
	if got := frameSum(h, f); got != want {
		return frame{}, fmt.Errorf("%w: frame checksum %08x, want %08x", errCorrupt, got, want)
	}
	return fr.decompress(f)
}

// roomFor returns the memory for the payload of a frame.
func (fr *frameReader) roomFor(f frame, size int) []byte {
	if fr.place != nil && f.isPlainData() {
		if room := fr.place(f.offset, size); room != nil {
			return room
		}
	}
	fr.buf = getBuffer(size)
	return (*fr.buf)[:size]
}

// decompress returns a frame as it would be without compression.
func (fr *frameReader) decompress(f frame) (frame, error) {
	if f.flags&(flagCompressed|flagZstd) != 0 {
		expand := lz4.UncompressBlock
		if f.flags&flagZstd != 0 {
			if fr.decoder == nil {
				fr.decoder = takeDecoder(fr.decoders)
			}
			expand = fr.decoder.expand
		}
		buf, raw, err := decompress(f.payload, expand)
		if err != nil {
			return frame{}, err
		}
		fr.release()
		fr.buf, f.payload = buf, raw
	}
	if f.flags&flagHistory == 0 && fr.decoder != nil {
		fr.decoders.Put(fr.decoder)
		fr.decoder = nil
	}
	f.flags &^= flagCompressed | flagZstd | flagHistory
	return f, nil
}

func (fr *frameReader) release() {
	if fr.buf != nil {
		putBuffer(fr.buf)
		fr.buf = nil
	}
}

func truncated(err error, where string) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w %s", errTruncated, where)
	}
	return fmt.Errorf("%s: %w", where, err)
}

// Buffers have three sizes, so that hundreds of subscriptions with small frames do not use a megabyte each. An idle
// subscription uses none.
var bufferSizes = [...]int{8 << 10, 128 << 10, frameHeader + maxFrame}

var bufferPools [len(bufferSizes)]sync.Pool

func getBuffer(size int) *[]byte {
	for i, s := range bufferSizes {
		if size <= s {
			if b, ok := bufferPools[i].Get().(*[]byte); ok {
				return b
			}
			b := make([]byte, s)
			return &b
		}
	}
	panic("transport: frame buffer larger than a frame")
}

func putBuffer(b *[]byte) {
	for i, s := range bufferSizes {
		if len(*b) == s {
			bufferPools[i].Put(b)
		}
	}
}
