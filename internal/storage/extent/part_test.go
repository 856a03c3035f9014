package extent

import (
	"math/rand/v2"
	"testing"

	"mars/internal/format/logrecord"
	"mars/internal/testkit/testutil"
)

// The parts of a memtable have each of its extents once, and only payloads of their own range of the log.
func TestParts(t *testing.T) {
	r := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	x, end := NewIndex(logrecord.Position{Offset: 500}, Limits{}), int64(500)
	for i := range 1000 {
		e := Extent{Off: r.Int64N(1 << 20), Len: 1 + r.Int64N(5000), Pos: end + 52}
		end += e.Len + 100
		if i%10 == 0 {
			e.Kind, e.Pos = Discard, -1
		}
		x.Add(e, "", end)
	}
	l := x.newest()
	for _, window := range []int64{1000, 64 << 10, end - 501, end} {
		seen := map[Extent]int{}
		for p := range l.Parts(window) {
			for c := p.Extents.First(); p.Extents.At(c) != nil; c = p.Extents.Next(c) {
				e := *p.Extents.At(c)
				seen[e]++
				if p.End-p.Start > window || (e.HasData() && (e.Pos < p.Start || e.Pos >= p.End)) {
					t.Fatalf("window %d: %+v is in the part %d to %d", window, e, p.Start, p.End)
				}
			}
		}
		for c := l.Extents.First(); l.Extents.At(c) != nil; c = l.Extents.Next(c) {
			if e := *l.Extents.At(c); seen[e] != 1 || len(seen) != l.Extents.Count {
				t.Fatalf("window %d: %+v is in %d parts; they have %d of %d extents", window, e, seen[e], len(seen), l.Extents.Count)
			}
		}
	}
}

// Large writes start writeback at WakeBulk, small ones only at WakeBytes.
func TestWakeBulk(t *testing.T) {
	for length, want := range map[int64]int64{32 << 10: 1 << 20, 4 << 10: 8 << 20} {
		x, end := NewIndex(logrecord.Position{}, Limits{Extents: 1 << 20, WakeBytes: 8 << 20, WakeBulk: 1 << 20}), int64(0)
		for ; !x.Large(x.newest()); end += length {
			x.Add(Extent{Off: end, Len: length, Pos: end}, "", end+length)
		}
		if end != want {
			t.Errorf("writes of %d bytes start writeback at %d, want %d", length, end, want)
		}
	}
}
