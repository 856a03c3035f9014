package blockquery

import (
	"encoding/binary"
	"fmt"

	"mars/internal/storage/extent"
)

// The code in sync*.go has the queries that the initial sync or a resync sends to its source, and their answers. Each
// query covers many ranges, which saves round trips. docs/internals/WIRE-PROTOCOL.md describes both.

// SyncKind says what a Query asks for.
type SyncKind string

// The kinds of queries.
const (
	Read      SyncKind = "read"    // the content of the ranges
	Digests   SyncKind = "digests" // a Sum for each piece of the ranges
	Extents   SyncKind = "extents" // the parts of one range that are not known to be zero; see DecodeExtents
	BadBlocks SyncKind = "lost"    // the parts of the ranges that no member can supply; see CheckBadBlocks. Since version 0.6
)

// Limits of a Query. No answer has more than MaxSyncAnswer bytes.
const (
	MaxSyncAnswer = 1 << 20
	MaxRanges     = 4096
	MaxExtents    = MaxSyncAnswer / extentLen
	maxOffset     = 1 << 61 // sums of offsets and lengths do not overflow
	extentLen     = 16
)

// SyncQuery is a question about the present content of a device.
type SyncQuery struct {
	Kind   SyncKind      `json:"kind"`
	Ranges extent.Ranges `json:"ranges"`
	Piece  int64         `json:"piece,omitempty"` // bytes for each digest
	Key    []byte        `json:"key,omitempty"`   // of the digests
}

// Check returns an error if a query is malformed, or its answer would be too long.
func (q SyncQuery) Check() error {
	var end int64
	for _, r := range q.Ranges {
		if r.Off < end || r.Len < 1 || r.Off > maxOffset || r.Len > maxOffset {
			return fmt.Errorf("the range of %d bytes at %d is empty, too large or out of order", r.Len, r.Off)
		}
		end = r.End()
	}
	switch n := len(q.Ranges); {
	case q.Kind != Read && q.Kind != Digests && q.Kind != Extents && q.Kind != BadBlocks:
		return fmt.Errorf("unknown kind of query %.40q", q.Kind)
	case n < 1 || n > MaxRanges || (q.Kind == Extents && n > 1):
		return fmt.Errorf("query of the kind %s with %d ranges", q.Kind, n)
	case q.Kind == Digests && (q.Piece < 1 || q.Piece > MaxSyncAnswer):
		return fmt.Errorf("pieces of %d bytes, want 1 to %d", q.Piece, MaxSyncAnswer)
	case q.Kind == Digests && q.Pieces() > MaxSyncAnswer/SumLen, q.Kind == Read && q.Ranges.Bytes() > MaxSyncAnswer:
		return fmt.Errorf("the answer would have more than %d bytes", MaxSyncAnswer)
	}
	return nil
}

// Pieces is the number of digests in the answer.
func (q SyncQuery) Pieces() (n int64) {
	for _, r := range q.Ranges {
		n += (r.Len + q.Piece - 1) / q.Piece
	}
	return n
}

// AppendExtent appends a range to an answer of the kind Extents.
func AppendExtent(answer []byte, r extent.Range) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(answer, uint64(r.Off)), uint64(r.Len))
}

// DecodeExtents reads the answer about a range. It describes that range up to end, the end of its last extent, which
// can be empty. All other bytes before end are zero.
func DecodeExtents(answer []byte, asked extent.Range) (data extent.Ranges, end int64, err error) {
	end = asked.Off
	for ; len(answer) >= extentLen; answer = answer[extentLen:] {
		r := extent.Range{Off: int64(binary.LittleEndian.Uint64(answer)), Len: int64(binary.LittleEndian.Uint64(answer[8:]))}
		if r.Off < end || r.Len < 0 || r.Len > asked.End()-r.Off {
			return nil, 0, fmt.Errorf("the extent of %d bytes at %d is out of order, or was not asked for", r.Len, r.Off)
		}
		data.Add(r)
		end = r.End()
	}
	if len(answer) > 0 || end == asked.Off {
		return nil, 0, fmt.Errorf("the list of extents from %d on is incomplete", asked.Off)
	}
	return data, end, nil
}
