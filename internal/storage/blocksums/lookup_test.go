package blocksums

import (
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"

	"mars/internal/sys/vfs"
)

// pageCacheFS has all files in the page cache.
type pageCacheFS struct{ vfs.FS }

func (c pageCacheFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return pageCacheFile{f}, nil
}

type pageCacheFile struct{ vfs.File }

func (f pageCacheFile) TryReadAt(p []byte, off int64) bool {
	n, _ := f.ReadAt(p, off)
	return n == len(p)
}

// With a full cache, a lookup that must not block still gets the last checksums of each range.
func TestLookupInPageCache(t *testing.T) {
	table := open(t, pageCacheFS{stored(t)}, testDisk(1))
	model := numbered()
	table.Lookup(make([]Sum, 1), 0) // fills the cache
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 500 {
		first := r.IntN(len(model))
		got := make([]Sum, 1+r.IntN(min(len(model)-first, 2*pageSums)))
		if !table.TryLookup(got, int64(first)*BlockSize) || !slices.Equal(got, model[first:][:len(got)]) {
			t.Fatalf("round %d: %d checksums from block %d on are missing or wrong", round, len(got), first)
		}
		changeAtRandom(r, table, model)
		if r.IntN(2) == 0 {
			must(t, table.Sync())
		}
	}
}

func TestLookupInPageCacheRefusesDamage(t *testing.T) {
	fsys := stored(t)
	overwrite(t, fsys, pagesPath, []byte{0xff}, pageSize)
	table := open(t, pageCacheFS{fsys}, testDisk(1))
	got := make([]Sum, 1)
	table.Lookup(got, 0) // fills the cache
	if table.TryLookup(got, pageReach) {
		t.Errorf("a damaged sector gives the checksum %d", got[0])
	}
}
