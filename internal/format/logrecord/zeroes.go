package logrecord

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// StartOfZeroes returns the offset after the last byte other than zero between from and end; from if there is none. It
// reads step bytes at a time.
func StartOfZeroes(f io.ReaderAt, from, end int64, step int) (int64, error) {
	buf := make([]byte, step)
	for end > from {
		buf = buf[:min(end-from, int64(step))]
		end -= int64(len(buf))
		if _, err := f.ReadAt(buf, end); err != nil && !errors.Is(err, io.EOF) {
			return 0, fmt.Errorf("look for the end of a log: %w", err)
		}
		if bytes.Count(buf, []byte{0}) < len(buf) { // much faster than TrimRight, which reads single bytes
			return end + int64(len(bytes.TrimRight(buf, "\x00"))), nil
		}
	}
	return from, nil
}

// RecordEnd is the end of the last record, in a file whose last byte other than zero is before last. A digest may end
// with zeroes. If the record is incomplete, the result is last.
func RecordEnd(f io.ReaderAt, last, size int64) (int64, error) {
	const digestBytes = TrailerSize - OffDigest // bytes from the digest on can all be zero
	from := max(0, last-TrailerSize)
	b := make([]byte, last-from)
	if _, err := f.ReadAt(b, from); err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("look for the end of a log: %w", err)
	}
	var magic [8]byte
	binary.LittleEndian.PutUint64(magic[:], EndMagic)
	if i := bytes.LastIndex(b, magic[:]); i >= 0 {
		// three bytes of the sequence number before it may also be zero
		if end := from + int64(i) + TrailerSize; end-last <= digestBytes+3 && end <= size {
			return end, nil
		}
	}
	return last, nil
}
