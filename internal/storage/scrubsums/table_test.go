package scrubsums

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

// A table returns what was added, in order and by its index, also if the writer was interrupted.
func TestTable(t *testing.T) {
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	fsys := crashfs.New(1)
	h := header{gridOf(20_000 * MinChunk), "7", 5}
	var want []Sum
	w := openWriter(fsys, "/table", 0, h)
	for int64(len(want)) < h.count() {
		run := 1
		if r.IntN(200) == 0 {
			run += r.IntN(2 * frameSums)
		}
		sum := []Sum{0, Unknown, Sum(r.Uint64())}[r.IntN(3)]
		if sum != Unknown {
			w.Add(extent.Range{Off: int64(len(want)) * MinChunk, Len: int64(run) * MinChunk}, sum)
		}
		want = append(want, slices.Repeat([]Sum{sum}, run)...)
		if r.IntN(1000) == 0 {
			must(t, w.Close())
			w = openWriter(fsys, "/table", 0, h)
		}
	}
	must(t, w.Close())
	inOrder, done := openTable(fsys, "/table")
	defer done()
	index := readIndex(fsys, "/table")
	for i := range h.count() {
		back := h.count() - 1 - i
		if inOrder.Of(h.rangeOf(i)) != want[i] || index.frameOf(back).at(back) != want[back] {
			t.Fatalf("the sum of chunk %d or %d is wrong", i, back)
		}
	}
}

// The files of version 1 for a device of two chunks with the bytes "x", of which the second one was written later.
const (
	tableOfVersion1 = "4d41525373756d7301000000000002000000000005000000000000003700000000000000000000000000000000000000" +
		"000000000000000000000000353cb5fe020000000000000002000000fe6ca84a1f4dd52a889fdfad26ed0e9e82081256"
	recordOfVersion1 = `a3416aed {"version":1,"periods":[{"mark":"7","size":131072,"written":"AQE="}]}` + "\n"
)

func TestVersion1(t *testing.T) {
	table, err := hex.DecodeString(tableOfVersion1)
	must(t, err)
	both := extent.Range{Len: 2 * MinChunk} // one chunk of a device that has grown
	if got, want := NewReader(bytes.NewReader(table)).Of(both), NewHasher(5).SumOf(bytes.Repeat([]byte("x"), 2*MinChunk), 0); got != want {
		t.Errorf("the sum is %x, want %x", got, want)
	}
	r := parseRecord([]byte(recordOfVersion1))
	if p := r.since("7"); len(p) != 1 || p[0].written.has(0) || !p[0].written.has(1) {
		t.Errorf("the record is %+v", r)
	}
}

func FuzzFiles(f *testing.F) {
	table, _ := hex.DecodeString(tableOfVersion1)
	f.Add(table)
	f.Add([]byte(recordOfVersion1))
	f.Fuzz(func(t *testing.T, file []byte) {
		NewReader(bytes.NewReader(file)).Of(extent.Range{Len: 2 * MinChunk})
		parseRecord(file)
		set, again := newChunkSet(1<<30), newChunkSet(1<<30)
		set.addEncoded(file)
		if !again.addEncoded(set.encode()) || !bytes.Equal(set.encode(), again.encode()) {
			t.Errorf("the set %x does not survive its encoding", file)
		}
	})
}

// The files of a full device of 10 TiB take at most 128 MiB, also during a scrub and with the most scattered writes.
func TestSizeOfTenTiB(t *testing.T) {
	const tables, records = 3, 3 // a record grows to twice its size before it is replaced
	h := header{gridOf(10 << 40), "7", 5}
	path := filepath.Join(t.TempDir(), "table")
	w := openWriter(vfs.OS, path, 0, h)
	p := newInterval(h.barrier, "", h.size)
	for i := range h.count() {
		w.Add(h.rangeOf(i), Sum(i))
		if i%2 == 0 {
			p.written.add(i)
		}
	}
	must(t, w.Close())
	table, err := os.Stat(path)
	must(t, err)
	r := record{intervals: []*interval{p}}
	total := tables*table.Size() + int64(records*maxIntervals*len(r.takeLine(true)))
	t.Logf("a table has %d bytes, all files at most %d", table.Size(), total)
	if total > 128<<20 {
		t.Error("the files are too large")
	}
}
