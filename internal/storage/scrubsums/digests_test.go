package scrubsums

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
)

// tableOfVersion1 is the table of the barrier 7 for a device of two chunks with the bytes "x".
var tableOfVersion1, _ = hex.DecodeString(
	"4d41525373756d7301000000000002000000000005000000000000003700000000000000000000000000000000000000" +
		"000000000000000000000000353cb5fe020000000000000002000000fe6ca84a1f4dd52a889fdfad26ed0e9e82081256")

// Periods of that device.
var (
	untouched     = Period{Mark: "7", Size: 2 * MinChunk}
	secondWritten = Period{Mark: "7", Size: 2 * MinChunk, Written: []byte{1, 1}}
)

func open(t testing.TB, file []byte, periods ...Period) *Table {
	fsys := crashfs.New(1)
	const path = "/resource/local/table"
	if err := errors.Join(fsys.MkdirAll(filepath.Dir(path)), vfs.WriteFile(fsys, path, file, true)); err != nil {
		t.Fatal(err)
	}
	return Open(fsys, path, periods)
}

// known returns the numbers of the chunks that have a digest, as digits. Each has to be that of the right content.
func known(t *testing.T, table *Table) (chunks string) {
	t.Helper()
	for d := range table.Digests() {
		if !d.Matches(bytes.Repeat([]byte("x"), MinChunk)) || d.Matches(make([]byte, MinChunk)) {
			t.Fatalf("the digest of %v is wrong", d.Range)
		}
		chunks += fmt.Sprint(d.Off / MinChunk)
	}
	return chunks
}

func TestPeriods(t *testing.T) {
	firstWrittenLater := Period{Mark: "8", Size: 4 * MinChunk, Written: []byte{0, 1}}
	for name, c := range map[string]struct {
		periods []Period
		want    string
	}{
		"no write":           {[]Period{untouched}, "01"},
		"a write":            {[]Period{secondWritten}, "0"},
		"a further line":     {[]Period{untouched, secondWritten}, "0"},
		"a later barrier":    {[]Period{untouched, firstWrittenLater}, "1"},
		"an earlier barrier": {[]Period{firstWrittenLater, untouched}, "01"},
		"a gap":              {[]Period{firstWrittenLater}, ""},
		"no period":          {nil, ""},
		"a damaged period":   {[]Period{{Mark: "7", Size: 2 * MinChunk, Written: []byte{9}}}, ""},
	} {
		if got := known(t, open(t, tableOfVersion1, c.periods...)); got != c.want {
			t.Errorf("%s: the chunks %q have digests, want %q", name, got, c.want)
		}
	}
}

func TestWriteVoidsItsChunk(t *testing.T) {
	table := open(t, tableOfVersion1, untouched)
	table.Writing(func(yield func(int64, int64) bool) { yield(MinChunk-1, 1) })
	for _, table := range []*Table{table, open(t, tableOfVersion1, table.Periods()...)} {
		if got := known(t, table); got != "1" {
			t.Errorf("the chunks %q have digests, want only the second", got)
		}
	}
}

func TestFlippedBitGivesNoDigest(t *testing.T) {
	for i := range tableOfVersion1 {
		damaged := bytes.Clone(tableOfVersion1)
		damaged[i] ^= 1 << (i % 8)
		if got := known(t, open(t, damaged, untouched)); got != "" {
			t.Errorf("after a flip in byte %d, the chunks %q have digests", i, got)
		}
	}
}

func FuzzFiles(f *testing.F) {
	f.Add(tableOfVersion1)
	f.Fuzz(func(t *testing.T, file []byte) {
		open(t, file, untouched)
		set, again := newChunkSet(1<<30), newChunkSet(1<<30)
		set.addEncoded(file)
		if !again.addEncoded(set.encode()) || !bytes.Equal(set.encode(), again.encode()) {
			t.Errorf("the set %x does not survive its encoding", file)
		}
	})
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, mutants.Group{
		Run: "^Test(Periods|Write)",
		Mutants: []mutants.Mutant{
			{Name: "stored writes do not count", In: "scrubsums.Open", Old: "t.written.addSet(chunks)", New: ""},
			{Name: "a written chunk keeps its digest", In: "scrubsums.Table.Digests", Old: " && t.IsUnwritten(d.Range)", New: ""},
		},
	})
}
