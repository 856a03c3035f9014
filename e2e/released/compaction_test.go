//go:build e2e

package released

import (
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedCompactedLinks: each member can go back one release while the links of an absence are compacted. No
// member sees a split brain, and the absent one resyncs by itself, by the changed blocks.
func TestReleasedCompactedLinks(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	old := rig.ReleasedBin(t, rig.PreviousRelease)
	const a, b, c, none = 0, 1, 2, -1
	for name, tt := range map[string]struct{ goesBack, source int }{
		"none":          {none, b},
		"the primary":   {a, a},
		"the secondary": {b, b},
		"the absent":    {c, a},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := rig.NewAbsence(t, nil)
			x.A.Adm("set-auto-resync", "r0", "on")
			x.C.Stop()
			x.Overwrite(x.A, 2*rig.AbsenceMars, x.B)
			awaitCompaction(x)
			switch tt.goesBack {
			case a, b:
				n := x.Nodes[tt.goesBack]
				n.Stop()
				n.Bin = old
				n.Start()
			case c:
				x.C.Bin = old
			}
			x.A.Primary()
			x.Overwrite(x.A, rig.AbsenceHot, x.B)
			source := x.Nodes[tt.source]
			source.Primary()
			wantNoSplitBrain(x.A, x.B)
			x.C.Start()
			x.AwaitReturn(source)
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
