package extent

import (
	"math/rand/v2"
	"slices"
	"testing"

	"mars/internal/testkit/testutil"
)

// Ranges agree with a model that has a flag for each byte.
func TestRanges(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	for range 2000 {
		var l Ranges
		var model [80]bool
		for range rng.IntN(12) {
			r := Range{rng.Int64N(60), rng.Int64N(10)}
			l.Add(r)
			copy(model[r.Off:], slices.Repeat([]bool{true}, int(r.Len)))
		}
		r := Range{rng.Int64N(40), 1 + rng.Int64N(40)}
		var got []bool
		for part, covered := range l.Split(r) {
			if part.Off != r.Off+int64(len(got)) || (len(got) > 0 && got[len(got)-1] == covered) {
				t.Fatalf("%v: the part %v of %v does not follow the one before", l, part, r)
			}
			got = append(got, slices.Repeat([]bool{covered}, int(part.Len))...)
		}
		if want := model[r.Off:r.End()]; !slices.Equal(got, want) || l.Overlaps(r) != slices.Contains(want, true) {
			t.Fatalf("%v cover %v of %v, want %v", l, got, r, want)
		}
	}
}
