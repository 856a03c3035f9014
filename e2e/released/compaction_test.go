package released

import (
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedCompactedLinks: each member can go back to version 0.6 while the links of an absence are compacted. No
// member sees a split brain, and the absent one resyncs by itself, by the changed blocks.
func TestReleasedCompactedLinks(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	old := rig.ReleasedBin(t, "e04bd93")
	for name, goBack := range map[string]func(*rig.Absence) []*rig.Node{
		"none":          func(*rig.Absence) []*rig.Node { return nil },
		"the primary":   func(x *rig.Absence) []*rig.Node { return []*rig.Node{x.A} },
		"the secondary": func(x *rig.Absence) []*rig.Node { return []*rig.Node{x.B} },
		"the absent":    func(x *rig.Absence) []*rig.Node { return []*rig.Node{x.C} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := rig.NewAbsence(t, nil)
			x.A.Adm("set-auto-resync", "r0", "on")
			x.C.Stop()
			x.Overwrite(x.A, 2*rig.AbsenceMars, x.B)
			operator.Tells(x.A, "copy-outdated")
			awaitCompaction(x)
			for _, n := range goBack(x) {
				if n == x.C {
					n.Bin = old
					continue
				}
				n.Stop()
				n.Bin = old
				n.Start()
			}
			x.A.Primary()
			x.Overwrite(x.A, rig.AbsenceHot, x.B)
			wantNoSplitBrain(x.A, x.B)
			x.C.Start()
			x.AwaitReturn(x.A)
			x.WantExactSync()
			wantNoSplitBrain(x.A, x.B, x.C)
		})
	}
}

// awaitCompaction runs cron until the secondary has lost the links of a log in the middle of the absence.
func awaitCompaction(x *rig.Absence) {
	const inRun = "lineage-000000025-"
	x.B.WaitFor("has no links of a compacted log", func() bool {
		x.A.Adm("cron", "--window=1")
		return x.B.Res(inRun+x.A.Name) == ""
	})
	links, _ := filepath.Glob(filepath.Join(x.B.Root(), "resource-r0", "lineage-*"))
	for _, link := range links {
		if strings.HasSuffix(x.B.Res(filepath.Base(link)), " compacted") {
			return
		}
	}
	x.B.T.Fatal("no lineage link is compacted")
}

func wantNoSplitBrain(nodes ...*rig.Node) {
	for _, n := range nodes {
		n.WaitView("is-split-brain", "0")
		if text := n.LogFile().Text(); strings.Contains(text, "split brain") {
			n.T.Errorf("%s has reported a split brain:\n%s", n.Name, text)
		}
	}
}
