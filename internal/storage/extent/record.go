package extent

import (
	"bytes"
	"fmt"

	"mars/internal/format/logrecord"
)

// FromRecord returns the device range that a record changes, and where its content is. It is empty if the record
// changes nothing.
func FromRecord(rec *logrecord.Record, log logrecord.Name) (Extent, error) {
	x := Extent{Off: rec.Pos, Len: int64(len(rec.Data)), Pos: rec.DataOffset, total: uint16(rec.Total)}
	switch rec.Code {
	case logrecord.CodeWrite:
		if rec.DataOffset >= 0 {
			break
		}
		x.Kind = Packed
		x.Pos = rec.Offset
		if AllZero(rec.Data) {
			x.Kind = Discard
		}
	case logrecord.CodeDiscard, logrecord.CodeZeroes:
		n, err := logrecord.ParseRangePayload(rec.Data)
		if err != nil {
			return x, &logrecord.CorruptError{Defect: logrecord.Defect{Log: log, Offset: rec.Offset, Reason: err.Error(), RepeatedByte: -1}}
		}
		x.Len, x.Kind = n, Discard
		if rec.Code == logrecord.CodeZeroes {
			x.Kind = Zero
		}
	default:
		return Extent{}, nil
	}
	return x, nil
}

// CheckWithin returns a *logfile.CorruptError if the extent of rec does not lie within a device of size bytes.
func (x *Extent) CheckWithin(size int64, rec *logrecord.Record, log logrecord.Name) error {
	if x.Off < 0 || x.Len > size-x.Off {
		return &logrecord.CorruptError{Defect: logrecord.Defect{Log: log, Offset: rec.Offset, RepeatedByte: -1,
			Reason: fmt.Sprintf("%v of %d bytes at device offset %d: the device ends at %d", rec.Code, x.Len, x.Off, size),
			Hint:   "if the primary's device has grown, grow this disk and resize"}}
	}
	return nil
}

// placedExtent returns the extent of a record that was just appended.
func placedExtent(p *logrecord.Placed) Extent {
	x := Extent{Off: p.Pos, Len: p.Len, Pos: p.DataOffset}
	switch {
	case p.Code == logrecord.CodeZeroes:
		x.Kind = Zero
	case p.Code == logrecord.CodeDiscard, p.DataOffset < 0: // compressed zeros
		x.Kind = Discard
	default:
		x.total = uint16(logrecord.Overhead + p.Len)
	}
	return x
}

var zeros [256 << 10]byte

// AllZero reports whether p has only zeros.
func AllZero(p []byte) bool {
	for len(p) > 0 {
		n := min(len(p), len(zeros))
		if !bytes.Equal(p[:n], zeros[:n]) {
			return false
		}
		p = p[n:]
	}
	return true
}
