package scrub

import (
	"fmt"
	"slices"
	"testing"

	"mars/internal/format/schema"
)

// In each case the copy of a contradicts its digest in the first chunk.
func TestAgreement(t *testing.T) {
	byDigest := chunk(0, "b", "")
	byDigest.ByDigest = true
	for name, c := range map[string]struct {
		mode   schema.VerifyMode
		absent schema.VerifyReason // of a third member
		diffs  []Difference
		want   string // the defect of a; members; disputed; accepts; settled; unmatched
	}{
		"both have changed":    {schema.VerifyCompare, "", nil, ";[a b];;false;[];0+100"},
		"a plain repair":       {schema.VerifyRepair, "", nil, ";[a b];;false;[];0+100"},
		"a forced one accepts": {schema.VerifyForce, "", nil, ";[a b];;true;[a b];0+100"},
		"a tie":                {schema.VerifyCompare, "", []Difference{chunk(0, "", "")}, "tie;[a b];0+100;false;[];0+100"},
		"a tie is repaired":    {schema.VerifyRepair, "", []Difference{chunk(0, "", "")}, "tie;[a b];0+100;false;[];"},
		"wrong elsewhere, too": {schema.VerifyRepair, "", []Difference{chunk(3, "b", "")}, "odd;[a b];300+100;false;[];0+100"},
		"a copy is absent":     {schema.VerifyForce, schema.ReasonUnreachable, nil, ";[];;false;[];0+100"},
		"a copy is delayed":    {schema.VerifyCompare, schema.ReasonDelayed, nil, ";[a b];;false;[];0+100"},
		"the other one is ok":  {schema.VerifyCompare, "", []Difference{byDigest}, "changed;[a b];0+100;false;[];"},
	} {
		x := comparison{run: running().Run, diffs: slices.Values(c.diffs)}
		x.run.Order.Mode = c.mode
		x.participants = []participant{{name: "a"}, {name: "b"}}
		if c.absent != "" {
			x.absent = []absentee{{name: "c", reason: c.absent}}
		}
		x.found = judge(x.run, x.census, x.diffs, nil)
		x.changes = map[string]schema.Defect{"a": {Kind: schema.DefectChanged, Spans: schema.Spans{byDigest.Range}}}
		a := x.agreement(schema.Agreement{})
		got := fmt.Sprintf("%s;%v;%v;%v;%v;%v", x.found["a"].Defect.Kind, a.Members, a.Disputed, a.Accepts, a.Settled, a.Unmatched)
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
