package archiver

import (
	"slices"
	"testing"

	"mars/internal/format/volume"
	"mars/internal/storage/archive"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

var secondBlock = extent.Ranges{{Off: testBlock, Len: testBlock}}

// withBadBlock is a content that cannot read secondBlock.
type withBadBlock struct{ sparse }

func (c *withBadBlock) ReadAt(p []byte, off int64) error {
	if secondBlock.Overlaps(extent.Range{Off: off, Len: int64(len(p))}) {
		return snapshot.ErrUnreadable
	}
	return c.sparse.ReadAt(p, off)
}

func TestImageLeavesOutBadBlock(t *testing.T) {
	const size = 1 << 20
	w := &writer{}
	w.Pending.Layout = volume.Plain(size)
	b := archive.NewBuilder(archive.Key{})
	whole := func(visit func(addr, end int64) error) error { return visit(0, size) }
	_, err := w.fillPart(t.Context(), b, &withBadBlock{sparse{data: size}}, whole)
	if err != nil || b.Bytes() != size-testBlock || !slices.Equal(w.Pending.Lost, secondBlock) {
		t.Errorf("the image has %d bytes, and names %v: %v", b.Bytes(), w.Pending.Lost, err)
	}
}
