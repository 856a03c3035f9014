package archiver

import (
	"testing"

	"mars/internal/format/volume"
	"mars/internal/storage/archive"
)

const tib = 1 << 40

// sparse is a content that has data at its start, and then a hole.
type sparse struct{ data, read int64 }

func (s *sparse) ReadAt(p []byte, off int64) error {
	clear(p)
	if off < s.data {
		for i := range p {
			p[i] = 1
		}
	}
	s.read += int64(len(p))
	return nil
}

func (s *sparse) Extent(off, end int64) (int64, bool, error) {
	if off < s.data {
		end = s.data
	}
	return min(end-off, 1<<30), off >= s.data, nil
}

// An image reads no holes, and has no limit of its size.
func TestFirstPart(t *testing.T) {
	for name, c := range map[string]struct {
		size, data int64
		read       int64
	}{
		"sparse, 1 TiB":   {tib, 1 << 20, 1<<20 + archive.MaxAdd},
		"sparse, 100 TiB": {100 * tib, 1 << 20, 1<<20 + archive.MaxAdd},
		"64 TiB of data":  {100 * tib, 64 * tib, 16 << 20},
	} {
		w, src := &writer{}, &sparse{data: c.data}
		w.Pending.Layout = volume.Plain(c.size)
		_, err := w.fillPart(t.Context(), archive.NewBuilder(archive.Key{}), src,
			func(visit func(addr, end int64) error) error { return visit(0, c.size) })
		if src.read != c.read || err != nil {
			t.Errorf("%s: %d bytes were read, want %d: %v", name, src.read, c.read, err)
		}
	}
}

func TestFullTargetGetsNoLog(t *testing.T) {
	w := &writer{objects: maxObjects}
	if w.put(t.Context(), archive.NewBuilder(archive.Key{}), &archive.Name{Kind: archive.Log}, archive.Header{}) == nil || !w.failed {
		t.Error("the object is not refused, or the target will not be pruned")
	}
}
