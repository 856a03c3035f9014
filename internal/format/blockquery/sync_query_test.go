package blockquery

import (
	"math"
	"slices"
	"testing"

	"mars/internal/storage/extent"
)

func TestCheckRefuses(t *testing.T) {
	one := extent.Ranges{{Len: 1}}
	for name, q := range map[string]SyncQuery{
		"unknown kind":     {Kind: "write", Ranges: one},
		"no range":         {Kind: Read},
		"empty range":      {Kind: Read, Ranges: extent.Ranges{{}}},
		"negative offset":  {Kind: Read, Ranges: extent.Ranges{{Off: -1, Len: 1}}},
		"overflow":         {Kind: Extents, Ranges: extent.Ranges{{Off: 1, Len: math.MaxInt64}}},
		"overlap":          {Kind: Read, Ranges: extent.Ranges{{Len: 2}, {Off: 1, Len: 2}}},
		"too many ranges":  {Kind: Read, Ranges: slices.Collect(extent.Ranges{{Len: MaxRanges + 1}}.Pieces(1))},
		"extents of two":   {Kind: Extents, Ranges: extent.Ranges{{Len: 1}, {Off: 2, Len: 1}}},
		"long read":        {Kind: Read, Ranges: extent.Ranges{{Len: MaxSyncAnswer + 1}}},
		"no piece":         {Kind: Digests, Ranges: one},
		"large piece":      {Kind: Digests, Ranges: one, Piece: MaxSyncAnswer + 1},
		"too many digests": {Kind: Digests, Ranges: extent.Ranges{{Len: 1 << 60}}, Piece: 1},
	} {
		if err := q.Check(); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// An accepted list of extents makes progress, and stays within the range that was asked for.
func FuzzDecodeExtents(f *testing.F) {
	asked := extent.Between(10, 100)
	for _, r := range []extent.Range{{Off: 20, Len: 5}, {Off: 10}, {Off: 5, Len: 9}, {Off: 99, Len: 2}, {Off: 50, Len: -45}, {Off: math.MaxInt64, Len: 1}} {
		f.Add(AppendExtent(nil, r))
		f.Add(AppendExtent(AppendExtent(nil, extent.Between(60, 70)), r))
	}
	f.Fuzz(func(t *testing.T, answer []byte) {
		data, end, err := DecodeExtents(answer, asked)
		outside := func(r extent.Range) bool { return r.Off < asked.Off || r.End() > end }
		if err == nil && (end <= asked.Off || end > asked.End() || slices.ContainsFunc(data, outside)) {
			t.Errorf("%v up to %d was accepted", data, end)
		}
	})
}
