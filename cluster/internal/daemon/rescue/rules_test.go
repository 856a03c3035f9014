package rescue

import (
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A verdict has only its strongest kind, so the wrong ranges of an unreadable copy can lack a majority, too.
func TestOnlyMajorityLetsReadsRewrite(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	for kind, want := range map[schema.DefectKind]bool{
		schema.DefectOdd: false, schema.DefectUnreadable: true, schema.DefectChanged: true, schema.DefectOutnumbered: true,
	} {
		own := schema.VerifyVerdict{Defect: schema.Defect{Kind: kind, Bytes: 8192, Count: 1, Spans: schema.Spans{{Len: 8192}}}}
		if got := defects(tree.Snapshot(), "r0", "a", own).AwaitsRepair; got != want {
			t.Errorf("a copy that is %s awaits a repair: %v, want %v", kind, got, want)
		}
	}
}
