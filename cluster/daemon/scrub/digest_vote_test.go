package scrub

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"mars/internal/storage/extent"
	"mars/internal/testkit/crashfs"
)

// A digest file with the key of version 0.7 finds the same differences, but only among its own kind.
func TestKeyedDigests(t *testing.T) {
	file := func(change func(*scannedReplica)) []byte {
		r := newReplica()
		change(r)
		_, digests := r.digests(t, ScanJob{Key: 5})
		return digests
	}
	sound := file(func(r *scannedReplica) { r.page(1 << 20) })
	got, err := compareFiles(sound, file(func(r *scannedReplica) { r.flip(digestChunk) }))
	if err != nil || !reflect.DeepEqual(got, []Difference{difference(digestChunk, digestChunk, "ab", "", "")}) {
		t.Errorf("got %v, %v", got, err)
	}
	_, withoutKey := newReplica().digests(t, ScanJob{})
	if _, err := compareFiles(sound, withoutKey); !errors.Is(err, errIncomparable) {
		t.Errorf("files of both kinds give %v", err)
	}
}

func TestAttribute(t *testing.T) {
	r := extent.Range{Len: digestChunk}
	// Each text has a letter for each of the members a, b, c and so on, which have joined in this order. "-" is none.
	for name, c := range map[string]struct {
		contents, sources string
		proven            int64 // all were equal when so many had joined
		want              string
	}{
		"two copies":                 {"XR", "--", 2, ""},
		"a majority":                 {"XRR", "---", 3, "bc"},
		"new copy of a wrong source": {"XRX", "-aa", 2, " most ac"},
		"never verified":             {"XRX", "-aa", 0, " most ac"},
		"verified since":             {"RXR", "-aa", 3, "ac"},
		"the source differs":         {"XRR", "-aa", 0, "bc"},
		"the newest one differs":     {"RRX", "-aa", 0, "ab"},
		"copy of a copy":             {"XRRXX", "-aaad", 3, "bc"},
		"the source has left":        {"RXX", "zzz", 1, " most bc"},
		"copied from each other":     {"RXX", "-cb", 1, " most bc"},
	} {
		var members []ScannedMember
		var chunks []entry
		for i := range len(c.contents) {
			m := ScannedMember{Name: string(rune('a' + i))}
			m.Origin = Origin{Source: strings.Trim(c.sources[i:i+1], "-"), Made: int64(i + 1)}
			if m.Made <= c.proven {
				m.Proven = c.proven
			}
			members = append(members, m)
			chunks = append(chunks, entry{sum: sum{c.contents[i]}})
		}
		d := attribute(members, chunks, r)
		got := strings.Join(d.Good, "")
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

// BenchmarkScan measures a scan that only the processor limits.
func BenchmarkScan(b *testing.B) {
	const size = 256 << 20
	disk := make(memoryDisk, size)
	rand.NewChaCha8([32]byte{}).Read(disk)
	b.SetBytes(size)
	for b.Loop() {
		_, err := scan(b.Context(), ScanJob{FS: crashfs.New(1), File: testFile, Token: testToken}, disk, testAt, size)
		must(b, err)
	}
}
