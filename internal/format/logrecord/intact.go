package logrecord

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// IntactEnd returns where a copy of a log ends after a crash: before the first invalid or incomplete record, but not
// before the offset durable, up to which the copy is known to have been synced. A power failure can leave any of the
// later blocks unwritten, also one that written blocks follow. A defect in the durable part is damage, and stays.
//
// It reads the part after durable, and at most the length of one record before it.
func IntactEnd(f io.ReaderAt, log Name, durable, size int64) (int64, error) {
	if size <= durable {
		return size, nil
	}
	// durable can lie inside a record, so the start of that record is searched by its magic number.
	var magic [8]byte
	binary.LittleEndian.PutUint64(magic[:], StartMagic)
	from := max(0, durable-MaxTotal)
	before := make([]byte, min(size, durable+int64(len(magic)))-from)
	if _, err := f.ReadAt(before, from); err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("look for the end of a log: %w", err)
	}
	intact := durable
	for at := from; at <= durable; {
		skipped := bytes.Index(before[at-from:], magic[:])
		if skipped < 0 {
			break
		}
		start := at + int64(skipped)
		end, err := endOfRecords(f, log, start, size)
		if err != nil {
			return 0, err
		}
		intact = max(intact, end)
		at = max(end, start+1) // a payload can contain the magic number, and even whole records
	}
	return intact, nil
}

// endOfRecords returns the end of the intact records that follow each other from an offset on.
func endOfRecords(f io.ReaderAt, log Name, start, size int64) (int64, error) {
	r := NewReader(f, size, log, ReaderOptions{Start: start, End: size, DurableKnown: true})
	defer r.Close()
	for {
		_, err := r.Next(context.Background())
		_, isInvalid := errors.AsType[*TornError](err)
		if isInvalid || errors.Is(err, io.EOF) {
			return r.Offset(), nil
		}
		if err != nil {
			return 0, err
		}
	}
}
