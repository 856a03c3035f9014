package status

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
)

func TestLongRepairIsAnnounced(t *testing.T) {
	text := func(mode schema.VerifyMode, kind schema.DefectKind, bytes int64) string {
		v := schema.VerifyVerdict{Outcome: schema.CopyDifferent, Defect: schema.Defect{Kind: kind, Bytes: bytes}}
		return logPassesText(schema.VerifyOrder{Mode: mode}, map[string]schema.VerifyVerdict{"a": v, "b": v})
	}
	if got := text(schema.VerifyRepair, schema.DefectTie, 16<<30); !strings.Contains(got, "64 times") {
		t.Errorf("a large tie: %q", got)
	}
	if got := text(schema.VerifyRepair, schema.DefectTie, 256<<20) + text(schema.VerifyRepair, schema.DefectOdd, 16<<30) +
		text(schema.VerifyForce, schema.DefectTie, 16<<30); got != "" {
		t.Errorf("a small tie, a majority or a forced repair: %q", got)
	}
}
