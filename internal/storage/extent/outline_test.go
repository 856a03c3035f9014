package extent

import (
	"math/rand/v2"
	"slices"
	"testing"

	"mars/internal/format/logrecord"
	"mars/internal/testkit/testutil"
)

// The outline never hides a record, also after it has dropped its oldest summaries. Of scattered writes it leaves few.
func TestOutline(t *testing.T) {
	const records, length, size = 70_000, 4180, 1 << 40
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	all := Section{Log: logrecord.Name{Seq: 1, Host: "a"}, End: records * length}
	x := NewIndex(logrecord.Position{Log: all.Log}, Limits{})
	x.KeepOutline()
	var written []Range
	for i := range int64(records) {
		e := Extent{Off: r.Int64N(size), Len: 4096}
		if i%7000 == 0 {
			e = Extent{Off: e.Off, Len: 1 << 30, Kind: Discard}
		}
		x.Add(e, "", (i+1)*length)
		written = append(written, e.Range())
	}
	for i := int64(0); i < records; i += 70 {
		parts := x.Narrow(all, Range{written[i].End() - 1, 1})
		has := func(s Section) bool { return s.Start <= i*length && (i+1)*length <= s.End }
		if !slices.ContainsFunc(parts, has) || len(parts) > 10 {
			t.Fatalf("record %d is searched in %v", i, parts)
		}
	}
	if n := len(x.outline.list); n > x.outline.limit {
		t.Errorf("%d summaries", n)
	}
	x.TrimOutline(func(logrecord.Name) bool { return true })
	if parts := x.Narrow(all, written[0]); !slices.Equal(parts, []Section{all}) {
		t.Errorf("without an outline, a record is searched in %v", parts)
	}
}
