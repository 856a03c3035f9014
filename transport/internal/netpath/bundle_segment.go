package netpath

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// The code in bundle*.go carries one stream of bytes over a changing number of TCP connections, its substreams, because
// a single connection cannot fill a WAN. The writer cuts the stream into segments, and gives each to a substream that
// has room. The reader puts them back in order.
//
// # Guarantees
//
// The reader returns the bytes in order, without a gap, or an error. It holds at most substreamBuffer bytes and one
// segment for each substream.
//
// # Non-guarantees
//
// No segment is sent again, so the failure of a substream ends the stream. Segments have no checksum.

// A segment is a header and up to maxSegment bytes of the stream, little endian:
//
//	 0  u64  position of the first byte in the stream
//	 8  u32  length
//	12  u32  number of substreams that the reader should have; 0 = no change
const (
	headerSize = 16
	maxSegment = 512 << 10
)

// ErrMalformedBundle is a segment that no correct writer sends.
var ErrMalformedBundle = errors.New("malformed segment")

type segment struct {
	position   uint64
	substreams uint32
	data       []byte
}

func (s segment) encode() []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, headerSize+len(s.data)), s.position)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(s.data)))
	b = binary.LittleEndian.AppendUint32(b, s.substreams)
	return append(b, s.data...)
}

// readSegment returns io.EOF only between two segments.
func readSegment(r io.Reader) (segment, error) {
	var header [headerSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return segment{}, err
	}
	le := binary.LittleEndian
	length := le.Uint32(header[8:])
	if length > maxSegment {
		return segment{}, fmt.Errorf("%w: %d bytes, at most %d are allowed", ErrMalformedBundle, length, maxSegment)
	}
	s := segment{position: le.Uint64(header[:]), substreams: le.Uint32(header[12:]), data: make([]byte, length)}
	_, err := io.ReadFull(r, s.data)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return s, err
}
