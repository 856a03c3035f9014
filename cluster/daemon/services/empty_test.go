package services

import (
	"io"
	"testing"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/volume"
)

const tebibyte = 1 << 40

// sparseContent has two segments of the first volume around the volume v. It is a hole, but for 3 MiB before end.
type sparseContent struct {
	end      int64
	lastByte byte // all others are zero
	readErr  error
}

func (sparseContent) Layout() volume.Layout {
	return volume.Plain(tebibyte).Grow("v", tebibyte).Grow(volume.First, 2*tebibyte)
}

func (c sparseContent) start() int64 { return c.end - 3<<20 }

func (c sparseContent) Extents(dst []nbd.Extent, off, end int64, _ int) ([]nbd.Extent, error) {
	switch {
	case off < c.start():
		return append(dst, nbd.Extent{Len: min(end, c.start()) - off, State: nbd.StateZero}), nil
	case off < c.end:
		return append(dst, nbd.Extent{Len: min(end, c.end) - off}), nil
	}
	return append(dst, nbd.Extent{Len: end - off, State: nbd.StateZero}), nil
}

// ReadAt refuses to read a hole.
func (c sparseContent) ReadAt(p []byte, off int64) error {
	if off < c.start() || off >= c.end {
		return io.ErrNoProgress
	}
	clear(p)
	if off+int64(len(p)) == c.end {
		p[len(p)-1] = c.lastByte
	}
	return c.readErr
}

func TestAnyDataPreventsFormat(t *testing.T) {
	for _, c := range []struct {
		name, volume string
		content      sparseContent
		empty        bool
	}{
		{"written zeroes", volume.First, sparseContent{end: tebibyte}, true},
		{"the last byte after a resize", volume.First, sparseContent{end: 3 * tebibyte, lastByte: 1}, false},
		{"data of another volume", volume.First, sparseContent{end: 2 * tebibyte, lastByte: 1}, true},
		{"data of a further volume", "v", sparseContent{end: 2 * tebibyte, lastByte: 1}, false},
		{"a bad sector", volume.First, sparseContent{end: tebibyte, readErr: io.ErrUnexpectedEOF}, false},
	} {
		if empty, err := hasOnlyZeroes(t.Context(), c.content, c.volume, writtenParts{}); empty != c.empty || err != c.content.readErr {
			t.Errorf("%s: empty is %v (%v), want %v", c.name, empty, err, c.empty)
		}
	}
}

func TestOnlyWrittenPartsAreRead(t *testing.T) {
	changes := device.NewDirtyBitmap(3*tebibyte, device.DefaultGranule)
	unreadable := sparseContent{end: tebibyte, readErr: io.ErrUnexpectedEOF}
	if empty, err := hasOnlyZeroes(t.Context(), unreadable, volume.First, writtenPartsOf(changes)); !empty {
		t.Errorf("a volume without writes is not empty: %v", err)
	}
	changes.Add(tebibyte-1, 1)
	withData := sparseContent{end: tebibyte, lastByte: 1}
	if empty, err := hasOnlyZeroes(t.Context(), withData, volume.First, writtenPartsOf(changes)); empty || err != nil {
		t.Errorf("a written byte is not found: %v", err)
	}
}
