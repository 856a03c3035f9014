package pitr

import (
	"context"
	"encoding/binary"
	"io"
	"testing"
)

// A stream gives only ranges of the device, and no data longer than a piece.
func FuzzReadStream(f *testing.F) {
	const size = 1 << 30
	for _, x := range []frame{{kindListed, 0, 1}, {kindListed, 0, pieceSize + 1}, {kindZeroes, 1, size}, {kindData, -1, 1}, {'x', 0, size}} {
		stream, _ := binary.Append(nil, binary.BigEndian, []frame{x, {Kind: kindMore}})
		f.Add(stream)
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		produce := func(_ context.Context, w io.Writer) error { _, err := w.Write(stream); return err }
		_, _ = readStream(t.Context(), size, produce, func(x frame, _ []byte) error {
			if x.Off < 0 || x.Len <= 0 || x.Len > size-x.Off || (x.Kind != kindZeroes && x.Len > pieceSize) {
				t.Errorf("%+v is accepted", x)
			}
			return nil
		})
	})
}

func TestParseRanges(t *testing.T) {
	for text, valid := range map[string]bool{
		"[[0,4096],[4096,512]]": true, "[[4096,1048576]]": true, "[[0,1],[4096,1048576]]": false, "[[0,2],[1,1]]": false,
		"[[-1,1]]": false, "[[0,0]]": false, "[[9223372036854775807,1]]": false, "[": false,
	} {
		if _, err := parseRanges(text); (err == nil) != valid {
			t.Errorf("%s gives %v", text, err)
		}
	}
}
