package schema_test

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"mars/internal/format/logrecord"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// survives checks that a value fits into a link and is read back as it was written.
func survives[T any](t *testing.T, link *schema.Link[T], v T) {
	t.Helper()
	_, text := link.To(v)
	if got := link.Parse(text); got.State != schema.Present || !reflect.DeepEqual(got.V, v) || symlinktree.ValidNewValue(text) != nil {
		t.Errorf("%+v is written as %q (%d bytes), and read as %+v", v, text, len(text), got)
	}
}

// The largest values of verify fit into links.
func TestVerifyValues(t *testing.T) {
	const most, pebi = math.MaxInt64, 1 << 50
	host, detail := strings.Repeat("h", 63), strings.Repeat("a, b", 100)
	order := schema.VerifyOrder{Token: most, Mode: schema.VerifyCompare, Host: host}
	spans := slices.Repeat(schema.Spans{{Off: pebi, Len: pebi}}, schema.MaxSpans)
	survives(t, schema.Verify.Of("r"), order)
	survives(t, schema.Verify.Of("r"), schema.VerifyOrder{Token: 1, Mode: schema.VerifyStop})
	survives(t, schema.VerifyRunning.Of("r"), schema.VerifyRun{Order: order, Phase: schema.PhaseDone})
	survives(t, schema.VerifyRunning.Of("r"), schema.VerifyRun{Order: order, Phase: schema.PhaseDone, Key: most})
	survives(t, schema.ContentChanged.Of("r", "a"), schema.Defect{Kind: schema.DefectChanged, Found: 1, Bytes: 2, Count: 3, Spans: schema.Spans{{Off: 4, Len: 2}}})
	survives(t, schema.VerifyRunning.Of("r"), schema.VerifyRun{Order: order, Phase: schema.PhaseRecheck, Began: most, Mark: most, Tries: 3,
		At: logrecord.Position{Log: logrecord.Name{Seq: 999999999, Host: host}, Offset: most}, Only: spans})
	survives(t, schema.VerifyScanning.Of("r", "a"), schema.VerifyScan{Mark: most, State: schema.ScanDone, Read: 1, Total: 2, Size: 3, Unreadable: 4, Digest: host, Checked: true, Healed: most})
	survives(t, schema.VerifyScanning.Of("r", "a"), schema.VerifyScan{Mark: most, State: schema.ScanFailed, Reason: schema.ReasonEnded, Detail: detail})
	survives(t, schema.Verified.Of("r", "a"), schema.VerifyVerdict{Order: most, Outcome: schema.CopyDifferent, Equal: most, Repaired: most, Reason: schema.ReasonEnded, Detail: detail,
		Defect: schema.Defect{Kind: schema.DefectUnreadable, Found: most, Bytes: most, Unreadable: 1, Count: 4096, Spans: spans[:schema.MaxDefectSpans]}})
}

// A value that cannot be read completely counts as none. Any other one can be written again.
func FuzzVerifyValues(f *testing.F) {
	for _, seed := range []string{"1,force", "1,force,a", "-1,force,a", "1,compare,a,compare,2,2,1,log-000000001-a,512,0+1 2", "1,equal,2,0,,0,0,0,0,,,", "2,done,1,1,1,0,ab,,"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		rereads(t, schema.Verify.Of("r"), text)
		rereads(t, schema.VerifyRunning.Of("r"), text)
		rereads(t, schema.VerifyScanning.Of("r", "a"), text)
		rereads(t, schema.Verified.Of("r", "a"), text)
	})
}

func rereads[T any](t *testing.T, link *schema.Link[T], text string) {
	v := link.Parse(text)
	if _, again := link.To(v.V); v.State == schema.Present && link.Parse(again).State != schema.Present {
		t.Errorf("%s: %q becomes %q", link.Path, text, again)
	}
	if v.State != schema.Present && !reflect.ValueOf(v.V).IsZero() {
		t.Errorf("%s: %q is broken, but has the value %+v", link.Path, text, v.V)
	}
}
