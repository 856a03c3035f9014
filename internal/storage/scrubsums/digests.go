package scrubsums

import (
	"iter"
	"slices"
	"sync"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// Period tells which chunks were written after a scrub barrier.
type Period struct {
	Mark    string `json:"mark"`
	At      string `json:"at"` // the position of the barrier, with the identity of its log
	Size    int64  `json:"size"`
	Written []byte `json:"written"`
}

// Table has the scrub checksums of one disk, and tracks which chunks are written. A nil Table has no digests. It is safe
// for concurrent use, except that only one goroutine may call Digests.
type Table struct {
	index *index
	first Period // of the barrier of the table

	mu      sync.Mutex
	written chunkSet
}

// Open returns the Table in a file. periods have all writes since its barrier. It returns nil if the file is missing or
// damaged, or if the periods do not reach back to it.
func Open(fsys vfs.FS, path string, periods []Period) *Table {
	if len(periods) == 0 {
		return nil
	}
	index := readIndex(fsys, path)
	first := slices.IndexFunc(periods, func(p Period) bool { return p.Mark == index.barrier })
	if first < 0 || index.size == 0 {
		return nil
	}
	t := &Table{index: index, first: periods[first], written: newChunkSet(index.size)}
	for _, p := range periods[first:] {
		if p.Size < 1 || p.Size > maxSize {
			return nil
		}
		chunks := newChunkSet(p.Size)
		if !chunks.addEncoded(p.Written) {
			return nil
		}
		t.written.addSet(chunks)
	}
	return t
}

// Periods returns what the next Open needs.
func (t *Table) Periods() []Period {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return []Period{{Mark: t.first.Mark, At: t.first.At, Size: t.written.size, Written: t.written.encode()}}
}

// Writing is called before the disk gets writes to ranges (offset and length in bytes).
func (t *Table) Writing(ranges iter.Seq2[int64, int64]) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for off, length := range ranges {
		t.written.addRange(extent.Range{Off: off, Len: length})
	}
}

// IsUnwritten reports whether the digest of a chunk still holds.
func (t *Table) IsUnwritten(chunk extent.Range) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.written.overlaps(chunk)
}

// Digest is the scrub checksum of a chunk.
type Digest struct {
	extent.Range
	sum    Sum
	hasher Hasher
}

// Matches reports whether the content of the chunk has the digest.
func (d Digest) Matches(chunk []byte) bool { return d.hasher.SumOf(chunk, d.Off) == d.sum }

// IsZero reports whether the chunk has had only zeroes.
func (d Digest) IsZero() bool { return d.sum == 0 }

// Digests yields those of the chunks that are not written yet, in ascending order.
func (t *Table) Digests() iter.Seq[Digest] {
	return func(yield func(Digest) bool) {
		if t == nil {
			return
		}
		for i := range t.index.count() {
			d := Digest{t.index.rangeOf(i), t.index.frameOf(i).at(i), t.index.hasher}
			if d.sum != Unknown && t.IsUnwritten(d.Range) && !yield(d) {
				return
			}
		}
	}
}
