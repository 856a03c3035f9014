package scrub

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/testkit/crashfs"
)

const (
	sumsFile = "/sums"
	testKey  = 5
)

func newSums(fs *crashfs.FS, size int64) *scrubsums.Writer {
	return scrubsums.New(scrubsums.Config{FS: fs, Scanned: sumsFile}).Scan(testToken, testKey, size)
}

// readSums closes a Writer of newSums, and returns its table.
func readSums(t testing.TB, fs *crashfs.FS, w *scrubsums.Writer) *scrubsums.Reader {
	must(t, w.Close())
	file, err := fs.ReadFile(sumsFile)
	must(t, err)
	return scrubsums.NewReader(bytes.NewReader(file))
}

// A scan gives the sum of each chunk that it has read or knows as a hole, and of no other.
func TestScanGivesSums(t *testing.T) {
	r := newReplica()
	r.flip(1<<20 + 3*digestChunk)
	clear(r.page(1<<20 + 4*digestChunk))
	content := make([]byte, testSize)
	must(t, r.ReadDirect(content, 0))
	r.bad = []int64{2 * digestChunk}
	sums := newSums(r.fs, testSize)
	r.digests(t, ScanJob{Sums: sums, Only: []extent.Range{extent.Between(digestChunk, testSize)}})
	table := readSums(t, r.fs, sums)
	for c := range (extent.Ranges{{Len: testSize}}).Pieces(digestChunk) {
		want := scrubsums.NewHasher(testKey).SumOf(content[c.Off:c.End()], c.Off)
		if c.Off == 0 || c.Off == 2*digestChunk {
			want = scrubsums.Unknown
		}
		if got := table.Of(c); got != want {
			t.Errorf("the sum of %v is %x, want %x", c, got, want)
		}
	}
}

// A digest file that repeats the sums finds the same differences, but only among its own kind.
func TestDigestsRepeatSums(t *testing.T) {
	file := func(change func(*scannedReplica)) []byte {
		r := newReplica()
		change(r)
		_, digests := r.digests(t, ScanJob{Sums: newSums(r.fs, testSize)})
		return digests
	}
	sound := file(func(r *scannedReplica) { r.page(1 << 20) })
	got, err := compareFiles(sound, file(func(r *scannedReplica) { r.flip(digestChunk) }))
	if err != nil || !reflect.DeepEqual(got, []Difference{difference(digestChunk, digestChunk, "ab", "", "")}) {
		t.Errorf("got %v, %v", got, err)
	}
	_, withoutSums := newReplica().digests(t, ScanJob{})
	if _, err := compareFiles(sound, withoutSums); !errors.Is(err, errIncomparable) {
		t.Errorf("files of both kinds give %v", err)
	}
}

func TestAttribute(t *testing.T) {
	r := extent.Range{Len: digestChunk}
	tableOf := func(content byte) *scrubsums.Reader {
		if content == '-' {
			return nil
		}
		fs := crashfs.New(1)
		w := newSums(fs, digestChunk)
		w.Add(r, scrubsums.Sum(content))
		return readSums(t, fs, w)
	}
	// Each text has a letter for each of the members a, b, c and so on, which have joined in this order. "-" is none.
	for name, c := range map[string]struct {
		contents, scanned, remembered, sources string
		proven                                 int64 // all were equal when so many had joined
		want                                   string
	}{
		"two copies":               {"XR", "XR", "RR", "--", 2, "b by digest"},
		"against a majority":       {"XRX", "XRX", "RRR", "---", 3, "b by digest"},
		"with the majority":        {"XRR", "XRR", "RRR", "---", 3, "bc"},
		"only the wrong one knows": {"XR", "XR", "R-", "--", 0, "b by digest"},
		"only the right one knows": {"XR", "XR", "-R", "--", 0, "b by digest"},
		"written since":            {"XR", "XR", "--", "--", 2, ""},
		"no copy matches":          {"XYY", "XYY", "RRR", "---", 3, "bc"},
		"digests disagree":         {"XR", "XR", "XR", "--", 2, ""},
		"right one without sums":   {"XR", "X-", "R-", "--", 2, "b by digest"},
		"wrong one without sums":   {"RX", "R-", "R-", "--", 2, "a by digest"},
		"twin without sums":        {"XRR", "XR-", "RR-", "---", 3, "bc"},

		"new copy of a wrong source": {"XRX", "---", "---", "-aa", 2, " most ac"},
		"never verified":             {"XRX", "---", "---", "-aa", 0, " most ac"},
		"verified since":             {"RXR", "---", "---", "-aa", 3, "ac"},
		"the source differs":         {"XRR", "---", "---", "-aa", 0, "bc"},
		"the newest one differs":     {"RRX", "---", "---", "-aa", 0, "ab"},
		"copy of a copy":             {"XRRXX", "-----", "-----", "-aaad", 3, "bc"},
		"the source has left":        {"RXX", "---", "---", "zzz", 1, " most bc"},
		"copied from each other":     {"RXX", "---", "---", "-cb", 1, " most bc"},
	} {
		var members []ScannedMember
		var chunks []entry
		for i := range len(c.contents) {
			m := ScannedMember{Name: string(rune('a' + i)), Scanned: tableOf(c.scanned[i]), Remembered: tableOf(c.remembered[i])}
			m.Origin = Origin{Source: strings.Trim(c.sources[i:i+1], "-"), Made: int64(i + 1)}
			if m.Made <= c.proven {
				m.Proven = c.proven
			}
			members = append(members, m)
			chunks = append(chunks, entry{sum: sum{c.contents[i]}})
		}
		d := attribute(members, chunks, r)
		got := strings.Join(d.Good, "")
		if d.ByDigest {
			got += " by digest"
		}
		if d.Most != nil {
			got += " most " + strings.Join(d.Most, "")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A copy that unverified ones have outnumbered neither loses its vote, nor wins by a copy of itself.
func TestOutnumberedCopy(t *testing.T) {
	outnumbered := func(extent.Range) Vote { return OutnumberedVote }
	members := []ScannedMember{
		{Name: "a", Origin: Origin{Made: 1}},
		{Name: "b", Origin: Origin{Made: 2, Source: "a"}, Vote: outnumbered},
		{Name: "c", Origin: Origin{Made: 3, Source: "a"}},
		{Name: "d", Origin: Origin{Made: 4, Source: "b"}, Vote: outnumbered},
	}
	chunks := []entry{{sum: sum{1}}, {sum: sum{2}}, {sum: sum{1}}, {sum: sum{2}}}
	for n, want := range map[int]string{2: "a", 3: "ac", 4: "ac"} {
		d := attribute(members[:n], chunks[:n], extent.Range{Len: digestChunk})
		if d.Good != nil || strings.Join(d.Most, "") != want {
			t.Errorf("of %d members %v are right, and %v are the most; want none and %s", n, d.Good, d.Most, want)
		}
	}
}

// memoryDisk is a source that is as fast as memory.
type memoryDisk []byte

func (memoryDisk) Extent(off, end int64) (int64, bool, error) { return end - off, false, nil }
func (memoryDisk) Release(int64)                              {}

func (d memoryDisk) ReadDirect(p []byte, off int64) error {
	copy(p, d[off:])
	return nil
}

// BenchmarkScan shows what the sums cost a scan that only the processor limits.
func BenchmarkScan(b *testing.B) {
	const size = 256 << 20
	disk := make(memoryDisk, size)
	rand.NewChaCha8([32]byte{}).Read(disk)
	for _, withSums := range []bool{false, true} {
		b.Run(fmt.Sprint("sums=", withSums), func(b *testing.B) {
			b.SetBytes(size)
			for b.Loop() {
				fs := crashfs.New(1)
				job := ScanJob{FS: fs, File: testFile, Token: testToken}
				if withSums {
					job.Sums = newSums(fs, size)
				}
				_, err := scan(b.Context(), job, disk, testAt, size)
				must(b, err)
			}
		})
	}
}
