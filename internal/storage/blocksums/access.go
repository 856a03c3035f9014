package blocksums

import (
	"slices"
	"sync"

	"mars/internal/storage/extent"
)

// Offsets in this file are addresses of the device, and begin a block. A range stands for all blocks that it touches.

// rangeOf returns the range of as many blocks as there are sums.
func rangeOf(off int64, sums []Sum) extent.Range {
	return extent.Range{Off: off, Len: int64(len(sums)) * BlockSize}
}

// Lookup fills sums with those of the blocks from off on.
func (t *Table) Lookup(sums []Sum, off int64) {
	f := t.files.Load()
	if f == nil {
		clear(sums)
		return
	}
	for s := range spansOf(rangeOf(off, sums)) {
		f.lookup(sums, s)
		sums = sums[s.len():]
	}
}

// TryLookup is Lookup for a caller that must not block. It returns false if it would have to wait for a disk.
func (t *Table) TryLookup(sums []Sum, off int64) bool {
	f := t.files.Load()
	if f == nil {
		clear(sums)
		return true
	}
	for s := range spansOf(rangeOf(off, sums)) {
		if !f.tryLookup(sums, s) {
			return false
		}
		sums = sums[s.len():]
	}
	return true
}

// Cached reports whether the checksums of a range are in memory, which includes the page cache. It does not block.
func (t *Table) Cached(r extent.Range) bool {
	f := t.files.Load()
	for s := range spansOf(r) {
		if f != nil && !f.tryLookup(nil, s) {
			return false
		}
	}
	return true
}

// Prefetch begins to read the checksums of a range into memory, so that the caller can use the disk meanwhile. The
// caller waits for reads.
func (t *Table) Prefetch(r extent.Range, reads *sync.WaitGroup) {
	f := t.files.Load()
	for s := range spansOf(r) {
		if f != nil && !f.tryLookup(nil, s) {
			reads.Go(func() { f.lookup(nil, s) })
		}
	}
}

// storeEach calls store for each span of a range, if the Table is active.
func (t *Table) storeEach(r extent.Range, store func(*files, span) error) {
	f := t.files.Load()
	if f == nil {
		return
	}
	for s := range spansOf(r) {
		if err := store(f, s); err != nil {
			t.fail(f, err)
			return
		}
	}
}

// Store replaces the checksums of the blocks from off on.
func (t *Table) Store(sums []Sum, off int64) {
	t.storeEach(rangeOf(off, sums), func(f *files, s span) error {
		part := sums[:s.len()]
		sums = sums[s.len():]
		return f.store(s, part)
	})
}

// StoreContent stores the checksums of p, which is the content from off on. Only the last block of the device can be
// short.
func (t *Table) StoreContent(p []byte, off int64) {
	if !t.Active() {
		return
	}
	sums := make([]Sum, 0, Count(int64(len(p))))
	for block := range slices.Chunk(p, BlockSize) {
		sums = append(sums, Of(block))
	}
	t.Store(sums, off)
}

// StoreZeroes notes that a range has zeroes.
func (t *Table) StoreZeroes(r extent.Range) {
	t.storeEach(r, func(f *files, s span) error { return f.storeUniform(s, allZero) })
}

// Forget makes the checksums of a range Unknown.
func (t *Table) Forget(r extent.Range) {
	t.storeEach(r, func(f *files, s span) error { return f.storeUniform(s, allUnknown) })
}

// AssumeZeroes is StoreZeroes for those blocks of a range whose checksums are Unknown. Nothing else may change the
// checksums of the range meanwhile.
func (t *Table) AssumeZeroes(r extent.Range) {
	t.storeEach(r, func(f *files, s span) error {
		switch state := f.state(s.page); {
		case state == allUnknown:
			return f.storeUniform(s, allZero)
		case state.isCovered():
			return nil
		}
		sums := make([]Sum, s.len())
		f.lookup(sums, s)
		for i, sum := range sums {
			if sum == Unknown {
				sums[i] = Zero
			}
		}
		return f.store(s, sums)
	})
}

// Slack returns the blocks after the end of the device that share a page with its last one. That page counts as covered
// only when they have checksums, too.
func (t *Table) Slack() extent.Range {
	size := t.size.Load()
	return extent.Between(Count(size)*BlockSize, pagesFor(size)*pageReach)
}

// Covered returns how many bytes of the device have checksums. It counts in steps of about 4 MiB, and reaches the size
// of the device only if no checksum is missing. It does not block.
func (t *Table) Covered() int64 {
	f, size := t.files.Load(), t.size.Load()
	if f == nil {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	covered := f.directory.covered * pageReach
	if pages := pagesFor(size); f.directory.state(pages - 1).isCovered() {
		covered -= pages*pageReach - size
	}
	return min(covered, size)
}

// Bytes returns how much space the pages take in their file. It does not block.
func (t *Table) Bytes() int64 {
	f := t.files.Load()
	if f == nil {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.directory.stored * pageSize
}

// NextGap returns the first part of the device from off on that can lack checksums. That is at most the reach of one
// page. It returns false if there is none, or the Table is not active.
func (t *Table) NextGap(off int64) (gap extent.Range, found bool) {
	f, size := t.files.Load(), t.size.Load()
	for page := off / pageReach; f != nil && off < size; page++ {
		end := min((page+1)*pageReach, size)
		if !f.state(page).isCovered() {
			return extent.Between(off, end), true
		}
		off = end
	}
	return gap, false
}

// MayBeZero returns how many bytes at the start of a range have no checksum that contradicts zeroes. The range need not
// begin a block.
func (t *Table) MayBeZero(r extent.Range) int64 {
	f := t.files.Load()
	if f == nil {
		return r.Len
	}
	for s := range spansOf(r) {
		if f.state(s.page).uniformPage() != nil {
			continue
		}
		sums := make([]Sum, s.len())
		f.lookup(sums, s)
		if i := slices.IndexFunc(sums, func(sum Sum) bool { return sum != Unknown && sum != Zero }); i >= 0 {
			return max(0, (s.page*pageSums+int64(s.first+i))*BlockSize-r.Off)
		}
	}
	return r.Len
}
